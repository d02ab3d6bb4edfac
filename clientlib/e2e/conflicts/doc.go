// Package conflicts starts each long operation on a table during each other one, on real clusters.
package conflicts
