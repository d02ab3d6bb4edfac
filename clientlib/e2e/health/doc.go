// Package health tests health reports, overload and server identity checks on real clusters.
package health
