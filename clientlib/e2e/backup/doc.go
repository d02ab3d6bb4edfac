// Package backup tests backups, restores and storage providers on real clusters.
package backup
