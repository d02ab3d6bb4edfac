// Package security tests users, certificates and the audit log on real clusters.
package security
