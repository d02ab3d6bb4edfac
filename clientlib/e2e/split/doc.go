// Package split tests splits, merges and layout changes on real clusters.
package split
