// Package duplication tests duplication and the change feed on real clusters.
package duplication
