package config

import "github.com/travisjeffery/jocko/internal/base/preview"

// Jocko-specific keys of the online backup. See package remote.
var (
	RemoteStorageURL = Text{declare(Brokers, Key{
		Name: "remote.storage.url", Type: TypeString, Null: true, Importance: High, JockoOnly: true,
		Doc:     "The bucket to which all topics are backed up continuously. The value is s3://BUCKET/PREFIX, or file:///DIRECTORY on a file system that all nodes share. An s3 URL accepts the query parameters endpoint, region, addressing, checksum, sse and sse-kms-key-id. Set the same value on every node, including dedicated controllers. Credentials come from the AWS environment variables, the AWS credentials file or an IAM role. To trust a private CA, set AWS_CA_BUNDLE to the file with its certificate.",
		Preview: preview.OnlineBackup,
	})}
	RemoteStorageRestoreURLs = List{declare(Brokers, Key{
		Name: "remote.storage.restore.urls", Type: TypeList, Importance: Medium, JockoOnly: true,
		Doc:     "URLs of backups, other than remote.storage.url, from which this node may restore, for example to rehearse a restore. The node only reads these backups, and rejects a restore from any other URL. Set the same list on every node, including dedicated controllers.",
		Preview: preview.OnlineBackup,
	})}
	BackupIntervalMs = Millis{declare(Brokers, Key{
		Name: "backup.interval.ms", Type: TypeLong, Default: "300000", Rule: between(1000, 86_400_000), Importance: Medium, Mode: ClusterWide, JockoOnly: true,
		Doc:     "Time between two checkpoints of the online backup. A restore can lack the records of about this much time. Each checkpoint costs a request to the bucket for every partition with new records.",
		Preview: preview.OnlineBackup,
	})}
	BackupRetentionMs = Millis{declare(Brokers, Key{
		Name: "backup.retention.ms", Type: TypeLong, Default: "604800000", Rule: atLeast(1000), Importance: Medium, Mode: ClusterWide, JockoOnly: true,
		Doc:     "How long the online backup keeps checkpoints, and therefore how long deleted topics and records can be restored. Time in which no checkpoint is written does not count. A lower value takes effect after a day, or when you run jocko backup expire.",
		Preview: preview.OnlineBackup,
	})}
	_ = declare(Brokers, Key{
		Name: "log.backup.enable", Type: TypeBoolean, Default: "true", Mode: ClusterWide, JockoOnly: true,
		Doc:     "The default of the topic config backup.enable. This default does not apply to the topic _schemas. The cluster uses the active controller's value.",
		Preview: preview.OnlineBackup,
	})
	BackupEnable = Bool{declare(Topics, Key{
		Name: "backup.enable", Type: TypeBoolean, Default: "true", JockoOnly: true, Synonyms: []Synonym{{Name: "log.backup.enable"}},
		Doc:     "Whether the topic is backed up, if remote.storage.url is set. If you set it to false, the topic's existing backup expires like the backup of a deleted topic. Tiered topics are always backed up.",
		Preview: preview.OnlineBackup,
	})}
)
