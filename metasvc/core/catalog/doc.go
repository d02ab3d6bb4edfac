// Package catalog is the meta leader's controller of tables: it decides on requests to create,
// drop, recall, rename, replace and list them, validates their settings and replica counts, and
// follows manual compactions. It does not know where replicas are placed. Like the leader it is
// pure.
package catalog
