// Package procedures follows each numbered procedure of conf/docs/operate under load, with the
// commands and settings that its page has. follow_test.go explains how to write such a test.
package procedures
