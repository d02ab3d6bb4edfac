// Package redis tests the Redis port and write IDs on real clusters.
package redis
