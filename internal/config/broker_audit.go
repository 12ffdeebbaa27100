package config

// Keys of the audit log.
var (
	AuditLogEnable = Bool{declare(Brokers, Key{
		Name: "audit.log.enable", Type: TypeBoolean, Default: "true", JockoOnly: true,
		Doc: "Whether logins, denials and administrative changes are recorded with their principal. A broker that has only PLAINTEXT listeners and no authorizer records them only if audit.log.file is set.",
	})}
	AuditLogFile = Text{declare(Brokers, Key{
		Name: "audit.log.file", Type: TypeString, Null: true, JockoOnly: true,
		Doc: "File that receives the audit log, as one JSON object per line. It is created with mode 0600, and its directory with mode 0700. If not set, audit events go to the broker's log with the field log=audit.",
	})}
	AuditLogFileMaxBytes = Bytes{declare(Brokers, Key{
		Name: "audit.log.file.max.bytes", Type: TypeLong, Default: "104857600", Rule: between(1<<20, 1<<40), JockoOnly: true,
		Doc: "Size at which audit.log.file is rotated, rounded up to whole MiB.",
	})}
	AuditLogFileBackups = Int{declare(Brokers, Key{
		Name: "audit.log.file.backups", Type: TypeInt, Default: "9", Rule: atLeast(1), JockoOnly: true,
		Doc: "Number of rotated audit log files to keep. Older files are deleted.",
	})}
)
