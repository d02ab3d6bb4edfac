// Package transactions tests transactions across partitions on real clusters.
package transactions
