// Package migration tests migrations from Redis and Apache Pegasus, and back on real clusters.
package migration
