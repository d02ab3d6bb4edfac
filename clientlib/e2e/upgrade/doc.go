// Package upgrade tests upgrades, rollbacks and the cluster version on real clusters.
package upgrade
