package config

import "github.com/travisjeffery/jocko/internal/preview"

// Jocko-specific keys of the online backup. See package archiver.
var (
	RemoteStorageURL = Text{declare(Brokers, Key{
		Name: "remote.storage.url", Type: TypeString, Null: true, Importance: High, JockoOnly: true,
		Doc:     "The bucket to which all topics are backed up continuously: s3://BUCKET/PREFIX, with the optional query parameters endpoint, region, addressing, checksum, sse and sse-kms-key-id, or file:///DIRECTORY on a file system that all nodes share. Every node needs it, also a dedicated controller. Credentials come from the AWS environment variables, the AWS credentials file or an IAM role, and a private CA from the file that AWS_CA_BUNDLE names.",
		Preview: preview.OnlineBackup,
	})}
	RemoteStorageRestoreURLs = List{declare(Brokers, Key{
		Name: "remote.storage.restore.urls", Type: TypeList, Importance: Medium, JockoOnly: true,
		Doc:     "The backups other than remote.storage.url from which this node may restore, as in a rehearsal. The node only reads them, and rejects a restore from any other URL. Every node needs the same list, also a dedicated controller.",
		Preview: preview.OnlineBackup,
	})}
	BackupIntervalMs = Millis{declare(Brokers, Key{
		Name: "backup.interval.ms", Type: TypeLong, Default: "300000", Rule: between(1000, 86_400_000), Importance: Medium, Mode: ClusterWide, JockoOnly: true,
		Doc:     "Time between two checkpoints of the backup, and so about what a restore can lack. Each one costs a request for every partition with new records.",
		Preview: preview.OnlineBackup,
	})}
	BackupRetentionMs = Millis{declare(Brokers, Key{
		Name: "backup.retention.ms", Type: TypeLong, Default: "604800000", Rule: atLeast(1000), Importance: Medium, Mode: ClusterWide, JockoOnly: true,
		Doc:     "How long the backup keeps checkpoints, and so deleted topics and records. Time in which no checkpoint is written does not count. A lower value takes effect after a day, or with jocko backup expire.",
		Preview: preview.OnlineBackup,
	})}
	_ = declare(Brokers, Key{
		Name: "log.backup.enable", Type: TypeBoolean, Default: "true", Mode: ClusterWide, JockoOnly: true,
		Doc:     "The default of backup.enable, except for _schemas. The active controller's value applies.",
		Preview: preview.OnlineBackup,
	})
	BackupEnable = Bool{declare(Topics, Key{
		Name: "backup.enable", Type: TypeBoolean, Default: "true", JockoOnly: true, Synonyms: []Synonym{{Name: "log.backup.enable"}},
		Doc:     "Whether the topic is backed up, if remote.storage.url is set. Otherwise its backup expires like that of a deleted topic.",
		Preview: preview.OnlineBackup,
	})}
)
