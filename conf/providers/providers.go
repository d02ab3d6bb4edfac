// Package providers turns the [backup] section of a configuration file into what the servers use,
// for their mains: conf knows no package of the servers, and they do not know conf.
package providers

import (
	"strings"
	"time"

	"pegasus/conf"
	"pegasus/netcore/objstore"
)

// Open opens all providers of a loaded configuration.
func Open(b conf.Backup) (objstore.Backups, error) {
	settings := map[string]objstore.Settings{}
	for name, p := range b.Provider {
		settings[name] = objstore.Settings{Type: p.Type, Root: p.Root, Rates: rates(p.UploadRate, p.DownloadRate), HDFS: objstore.HDFS{
			NameNodes: strings.FieldsFunc(p.NameNodes, func(r rune) bool { return r == ',' || r == ' ' }), User: p.User,
		}, S3: objstore.S3{
			Endpoint: p.Endpoint, Region: p.Region, Bucket: p.Bucket, Prefix: p.Prefix, PathStyle: p.PathStyle, CAFile: p.CAFile,
			Login:      objstore.Login{From: p.Credentials, File: p.CredentialsFile, Profile: p.Profile},
			Encryption: p.Encryption, KMSKey: p.KMSKey, KeyFile: p.KeyFile,
		}}
	}
	all, err := objstore.OpenAll(rates(b.UploadRate, b.DownloadRate), settings)
	return objstore.Backups{Providers: all, Root: b.Root, Disabled: b.Disabled == "yes", FilesAtATime: b.FilesAtATime, ArchiveEvery: time.Duration(b.ArchiveEvery)}, err
}

func rates(up, down conf.Size) objstore.Rates {
	return objstore.Rates{Upload: int64(up), Download: int64(down)}
}

// OpenForTool opens the providers of a server's configuration for a program that a person has
// started. Each keeps its own rates. Those of all together spare the clients of that server, and
// do not hold.
func OpenForTool(b conf.Backup) (objstore.Backups, error) {
	b.UploadRate, b.DownloadRate = 0, 0
	return Open(b)
}
