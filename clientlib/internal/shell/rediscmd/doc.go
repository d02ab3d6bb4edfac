// Package rediscmd has the shell commands for migrating data from and to Redis.
package rediscmd
