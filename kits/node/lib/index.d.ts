/// <reference lib="esnext.disposable" />

/** Starts a cluster with its data in memory, and waits until it is ready. It ends with this process at the latest. */
export function start(options?: Options): Promise<Cluster>;

export interface Options {
  /** The number of brokers. The default is 1. */
  nodes?: number;
  /** The first broker's port, instead of a free one. */
  port?: number;
  /** Broker configs. */
  config?: Config;
  /** Passwords by user name. Clients must then use SASL. */
  users?: Record<string, string>;
  /** Requires TLS, with the CA in `caFile`. */
  tls?: boolean;
  topics?: ReadonlyArray<string | (TopicOptions & { name: string })>;
}

/** The options of a new cluster for each test, or a cluster that the tests share and that the caller stops. */
export type ClusterSource = Options | Cluster | Promise<Cluster> | (() => Cluster);

export type Config = Record<string, string | number | boolean>;

export interface TopicOptions {
  partitions?: number;
  replicas?: number;
  configs?: Config;
}

export interface WaitOptions {
  /** The default is 30,000. */
  timeoutMs?: number;
}

/** The cluster did not start, rejected a call, timed out or died. The message has the cause. */
export class JockoError extends Error {}

/** A running cluster. Calls reject with a JockoError. */
export class Cluster {
  private constructor();
  /** The brokers' addresses, separated by commas. */
  readonly bootstrapServers: string;
  /** Empty if the config disables the registry. */
  readonly schemaRegistryUrl: string;
  /** The URL at which a browser shows the cluster's topics and groups. It is empty if the config disables the console. */
  readonly consoleUrl: string;
  /** With `tls`, the path of the CA's certificate in PEM. */
  readonly caFile: string | undefined;
  /** The brokers' addresses, as in `new Kafka({ brokers: jocko.brokers })`. To stop or kill a broker, use `broker(id)`. */
  readonly brokers: string[];
  /** The ID of the process that runs all brokers. */
  readonly pid: number;
  /** Aborted with the cause if that process dies. */
  readonly signal: AbortSignal;
  /** The end of the brokers' log. */
  readonly log: string;
  /** Ends the cluster and discards its data. Rejects if it had died. It can be called again. */
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
  /** Declares topics, schemas, users, ACLs and quotas, like `jocko apply`. A string is YAML. */
  apply(document: string | object): Promise<void>;
  /** Declares a topic and waits until the brokers serve it. */
  createTopic(name: string, options?: TopicOptions): Promise<void>;
  /** Deletes a topic and waits until the brokers have noticed. Rejects if the topic does not exist. */
  deleteTopic(name: string): Promise<void>;
  /** Stores a record with acks=all, and returns the stored record. A string or a Buffer stands for `{ value }`. */
  produce(topic: string, record: NewRecord | string | Uint8Array, options?: WaitOptions): Promise<JockoRecord>;
  /**
   * Is like `produce` for several records, and much faster than a call for each. It returns the stored records in the same
   * order. If one does not match its schema, none is stored.
   */
  produceAll(topic: string, records: readonly (NewRecord | string | Uint8Array)[], options?: WaitOptions): Promise<JockoRecord[]>;
  /**
   * Waits until the topic has at least `count` committed records, by default 0, and returns all of its records. The records
   * of a partition are in the order of their offsets, and the partitions are merged by timestamp. A number stands for
   * `{ count }`.
   */
  records<Value = any, Key = any>(
    topic: string,
    options?: number | (WaitOptions & { count?: number }),
  ): Promise<JockoRecord<Value, Key>[]>;
  /**
   * Returns the cluster to its baseline, which is its state at the start unless `setBaseline` was called. It removes all
   * records, groups and fault rules, makes all brokers available, and restores the topics, configs, schemas, users, ACLs and
   * quotas. Clients that are still running keep working: their topics are emptied instead of being recreated, so the offsets
   * continue where they were.
   */
  reset(options?: WaitOptions): Promise<void>;
  /** Makes the current topics, configs, schemas, users, ACLs and quotas the state to which `reset` returns. */
  setBaseline(): Promise<void>;
  /** Returns a broker. IDs start at 1. */
  broker(id: number): Broker;
  /** Waits until an available broker leads the partition, by default 0, and returns it. */
  leader(topic: string, partition?: number, options?: WaitOptions): Promise<Broker>;
  /** Moves the leadership to `broker`, or to any other, and returns the new leader. */
  moveLeader(topic: string, partition?: number, options?: WaitOptions & { broker?: Broker | number }): Promise<Broker>;
  /** Waits until the group is stable with that number of members, or with at least one. */
  waitForGroup(group: string, options?: WaitOptions & { members?: number }): Promise<void>;
  /** Waits until the group has committed all records of these topics, or of those that it reads. */
  waitForZeroLag(group: string, options?: WaitOptions & { topics?: readonly string[] }): Promise<void>;
  /** Affects the next matching requests. */
  addFault(rule: FaultRule): Promise<Fault>;
}

/** The input of `produce`. */
export interface NewRecord {
  /**
   * A Buffer is stored unchanged, and the default is null. Anything else is encoded with the latest schema of the subject
   * TOPIC-value. If that subject does not exist, a string is stored as text, and other types as JSON.
   */
  value?: unknown;
  /** Like `value`, with the subject TOPIC-key. */
  key?: unknown;
  headers?: Record<string, string | Uint8Array | null>;
  /** The default is the partition that the Java client and KafkaJS choose for the key, or 0 without a key. */
  partition?: number;
  /** In milliseconds since 1970. The default is the current time. */
  timestamp?: number;
}

/** A record of a topic. */
export interface JockoRecord<Value = any, Key = any> {
  topic: string;
  partition: number;
  offset: number;
  /** In milliseconds since 1970. */
  timestamp: number;
  /** Decoded like `value`. */
  key: Key;
  /**
   * An object or another result of JSON.parse if it has a registered schema. An integer beyond 2^53 is then a BigInt, except
   * in Node.js 20, which rounds it. Without a schema it is a string, a Buffer that is not UTF-8, or null.
   */
  value: Value;
  /** The last value of each header. It is a Buffer only if it is not UTF-8. */
  headers: Record<string, string | Uint8Array | null>;
  /** The key as it is stored, in a Buffer. */
  keyBytes: Uint8Array | null;
  /** The value as it is stored, in a Buffer. */
  valueBytes: Uint8Array | null;
  /** The ID of the schema with which the key was decoded. */
  keySchemaId: number | undefined;
  /** The ID of the schema with which the value was decoded. */
  valueSchemaId: number | undefined;
}

/** One broker of a cluster. It keeps its address across restarts. */
export interface Broker {
  readonly id: number;
  readonly address: string;
  /** Shuts the broker down cleanly. */
  stop(): Promise<void>;
  /** Ends the broker abruptly. Written data is kept. */
  kill(): Promise<void>;
  /** Starts a stopped or killed broker with the same data. */
  start(): Promise<void>;
  /** Stops and starts the broker. */
  restart(): Promise<void>;
  /** Freezes the broker's network and disk. Connections stay open. */
  pause(): Promise<void>;
  /** Resumes a paused broker. */
  resume(): Promise<void>;
  /** Partitions the broker from the others. Clients can still reach it. */
  isolate(): Promise<void>;
  /** Heals the network partition of an isolated broker. */
  rejoin(): Promise<void>;
  /** Gives a stopped broker an empty disk. */
  loseDisk(): Promise<void>;
}

/** A rule has exactly one of `error`, `delayMs` and `dropResponse`. */
export interface FaultRule {
  api: "Produce" | "Fetch" | "OffsetCommit" | "EndTxn";
  topic?: string;
  partition?: number;
  clientId?: string;
  /** The number of requests to affect. The default is 1, and -1 is unlimited. */
  count?: number;
  /** Returns this Kafka error, such as "NOT_ENOUGH_REPLICAS", and stores nothing. */
  error?: string;
  /** Does the work, and responds this much later. */
  delayMs?: number;
  /** Does the work, and closes the connection instead of responding. */
  dropResponse?: boolean;
}

/** A fault rule. Most clients retry silently, so check its hits. */
export interface Fault {
  /** Returns the number of requests that the rule has affected. */
  hits(): Promise<number>;
  /** Waits for at least that many hits, by default the rule's count, and returns their number. */
  waitForHits(hits?: number, options?: WaitOptions): Promise<number>;
  /** Ends the rule. Its hits can still be read. */
  remove(): Promise<void>;
}
