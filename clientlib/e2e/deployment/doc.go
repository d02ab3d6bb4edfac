// Package deployment tests clusters that are installed as an operator installs them, on test hosts
// with firewalls, host names and IPv6.
package deployment
