// Package migration tests migrations from and to Redis and Apache Pegasus on real clusters.
package migration
