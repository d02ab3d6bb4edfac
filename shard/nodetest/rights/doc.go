// Package rights tests logins and authorization on a replica server, and its stored copy of the
// users and grants.
package rights
