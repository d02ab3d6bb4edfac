// Package health tests health reports, overload and the identity checks of servers on real clusters.
package health
