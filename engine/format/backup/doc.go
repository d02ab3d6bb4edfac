// Package backup is the format of backups: the layout of their files below the root of a provider,
// and their content. It works on any objstore.Store and needs no cluster; metas, replica servers
// and the shell build on it.
//
//	R/cluster_uuid                                     the cluster that writes here
//	R/clusters/<uuid>/                                 the R of any other cluster, see History
//	R/<backup id>/backup_info                          written last: with it the backup is complete
//	R/<backup id>/<app>_<appid>/meta/app_metadata      written first: the table
//	R/<backup id>/<app>_<appid>/meta/app_envs          its settings
//	R/<backup id>/<app>_<appid>/meta/app_uuid          the UUIDs of the table and its cluster
//	R/<backup id>/<app>_<appid>/meta/cluster_version   only if it has had transactions
//	R/<backup id>/<app>_<appid>/meta/app_backup_status of policies: its size
//	R/<backup id>/<app>_<appid>/<partition>/current_checkpoint
//	R/<backup id>/<app>_<appid>/<partition>/chkpt_<host>_<port>/backup_metadata, and the files that it lists
//	R/<backup id>/meta_state                           of a whole cluster: the meta state
//	R/pool/<appid>/<partition>/<md5>-<size>.sst        files that incremental backups share
//
// This is the layout of Apache Pegasus, and each can restore what the other has made, except
// incremental backups: those are this system's alone, as are the UUIDs, app_envs and meta_state.
// Servers before 2.2 put the name of the policy before the backup id; such trees are read too.
//
// If a provider refuses to replace the files of an earlier cut, a server uploads to
// chkpt_<host>_<port>_<cut> instead. Readers take the name from current_checkpoint.
//
// In an incremental backup backup_metadata has "pool":1, and the SST files that it lists are in the
// pool, named by their content. So a file is stored once, however many backups need it and under
// whatever name, and is never rewritten.
//
// # Guarantees
//
//   - A partition counts as backed up once current_checkpoint is there: it is written after
//     everything that it refers to.
//   - The partitions of a table with the same "cut" in backup_metadata are one moment of it.
//     Backups of Apache Pegasus and of releases before 1.6 have none.
//   - Open never returns an incomplete partition, and Fetch never accepts a damaged file.
//   - Remove takes away nothing that another backup below the same root needs, as long as no
//     incremental backup of the same tables is being made meanwhile; seeing to that is up to the
//     caller. Interrupted, it can be repeated.
//   - Writing a file again with the same content is harmless. Everything here may be repeated after
//     any failure.
//
// Errors wrap those of objstore: ErrNotFound for a missing file, ErrDamaged for wrong content.
package backup
