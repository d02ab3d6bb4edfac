// Package files tests imports, exports and bulk loads on real clusters.
package files
