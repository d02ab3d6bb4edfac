// Package rediscmd has the shell commands that run Redis commands, and migrate Redis data.
package rediscmd
