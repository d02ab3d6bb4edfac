// Package providers builds the backup providers from the section [backup], for the servers' main
// packages: conf imports no server package, and those do not import conf.
package providers

import (
	"strings"
	"time"

	"pegasus/conf"
	"pegasus/engine/objstore"
	"pegasus/netcore/clustertime/timesource"
)

// Open opens all providers of a loaded configuration. A nil clock is the local one.
func Open(b conf.Backup, clock *timesource.Source) (objstore.Backups, error) {
	settings := map[string]objstore.Settings{}
	for name, p := range b.Provider {
		settings[name] = objstore.Settings{Type: p.Type, Root: p.Root, Rates: rates(p.UploadRate, p.DownloadRate), HDFS: objstore.HDFS{
			NameNodes: strings.FieldsFunc(p.NameNodes, func(r rune) bool { return r == ',' || r == ' ' }), User: p.User,
		}, S3: objstore.S3{
			Endpoint: p.Endpoint, Region: p.Region, Bucket: p.Bucket, Prefix: p.Prefix, PathStyle: p.PathStyle, CAFile: p.CAFile,
			Login:      objstore.Login{From: p.Credentials, File: p.CredentialsFile, Profile: p.Profile},
			Encryption: p.Encryption, KMSKey: p.KMSKey, KeyFile: p.KeyFile, Clock: clock,
		}}
	}
	all, err := objstore.OpenAll(rates(b.UploadRate, b.DownloadRate), settings)
	return objstore.Backups{Providers: all, Root: b.Root, Disabled: b.Disabled == "yes", FilesAtATime: b.FilesAtATime, ArchiveEvery: time.Duration(b.ArchiveEvery)}, err
}

func rates(up, down conf.Size) objstore.Rates {
	return objstore.Rates{Upload: int64(up), Download: int64(down)}
}

// OpenForTool opens the providers of a server's configuration for a command-line tool. Each
// provider keeps its own rate limits. The combined limit, which protects that server's clients,
// does not apply.
func OpenForTool(b conf.Backup) (objstore.Backups, error) {
	b.UploadRate, b.DownloadRate = 0, 0
	return Open(b, nil)
}
