// The JSON form of the messages that the console reads. Default values are omitted, so most fields are optional.

/** A 64-bit number in decimal. */
type Int64 = string;
type Base64 = string;
/** A string with one character, from 0 to 255, for each byte. It sorts as keys do. */
type Bytes = string;

type Header = { cluster_id?: Int64; member_id?: Int64; revision?: Int64 };
type KeyValue = {
  key: Base64;
  value?: Base64;
  create_revision?: Int64;
  mod_revision: Int64;
  version?: Int64;
  lease?: Int64;
};
type Change = { type?: "DELETE"; kv: KeyValue };
type RangeResponse = { header: Header; kvs?: KeyValue[]; count?: Int64; more?: boolean };
type WatchResponse = {
  header: Header;
  watch_id?: Int64;
  created?: boolean;
  canceled?: boolean;
  cancel_reason?: string;
  compact_revision?: Int64;
  events?: Change[];
};
type Permission = { permType?: "WRITE" | "READWRITE"; key?: Base64; range_end?: Base64 };
type Lease = { ID: Int64; TTL?: Int64; grantedTTL?: Int64; keys?: Base64[] };
type UsageRow = { name?: Base64; is_prefix?: boolean; keys?: Int64; bytes?: Int64; versions?: Int64 };
type Usage = { rows?: UsageRow[]; total?: UsageRow; omitted?: Int64; next?: Base64; is_partial?: boolean };

/** Times are in seconds since 1970, except `connected_at` in milliseconds. */
type Certificate = { source?: string; subject?: string; not_after?: Int64; renewal_due?: Int64 };
type ClientCertificate = {
  user?: string;
  serial?: string;
  not_before?: Int64;
  not_after?: Int64;
  connected_at?: Int64;
  is_open?: boolean;
};
type Backups = { snapshot_time?: number; report_time?: number; archive_time?: number };
type Observation = {
  program?: string;
  version?: string;
  term?: Int64;
  applied?: Int64;
  revision?: Int64;
  keys?: Int64;
  watchers?: Int64;
  size_bytes?: Int64;
  size_in_use_bytes?: Int64;
  quota_bytes?: Int64;
  links?: Record<Int64, boolean>;
  counters?: { time: number; started?: number };
  certificates?: Certificate[];
  identities?: { clients?: ClientCertificate[] };
  backups?: Backups;
  archiver?: { is_configured?: boolean; failure?: string; reported_failure?: string };
};
type Rates = {
  reads?: number;
  writes?: number;
  events?: number;
  request_mean?: number;
  request_p99?: number;
  sync_mean?: number;
  sync_p99?: number;
};
type ReplicaLag = {
  /** Absent if the leader has never heard the replica. */
  revisions?: Int64;
  seconds?: number;
};
type Member = {
  id: Int64;
  name: string;
  client_urls?: string[];
  is_learner?: boolean;
  is_replica?: boolean;
  observation?: Observation;
  error?: string;
  /** Absent if the member is unreachable. */
  state?: "LEADER" | "FOLLOWER" | "LEARNER" | "NO_LEADER" | "CONNECTED";
  lag?: Int64;
  replica_lag?: ReplicaLag;
  rates?: Rates;
};
/** Absent for a note. */
type Severity = "WARNING" | "CRITICAL" | undefined;
type Finding = {
  code: string;
  severity?: Severity;
  summary: string;
  evidence?: string;
  advice?: string;
  command?: string;
};
type Diagnosis = {
  summary?: string;
  leader?: string;
  voters?: number;
  quorum?: number;
  available?: number;
  spare?: number;
  findings?: Finding[];
};
type ClusterEvent = {
  time: number;
  kind: string;
  severity?: Severity;
  summary: string;
  cause?: string;
  evidence?: string;
};
type RecordedSample = { time: number; seconds: number; rates?: Rates; size_bytes?: Int64; size_in_use_bytes?: Int64 };
type Survey = {
  header?: Header;
  members: Member[];
  diagnosis: Diagnosis;
  cursor?: Base64;
  user?: string;
  events?: { events?: ClusterEvent[]; missing?: string[] };
  samples?: RecordedSample[];
};
type Load = { name?: Base64; reads?: number; writes?: number; bytes?: number; mean?: number };
type SlowRequest = {
  time: number;
  took: number;
  member?: string;
  method?: string;
  key?: Base64;
  client?: string;
  outcome?: string;
};
type Activity = {
  prefixes?: Load[];
  clients?: Load[];
  slow?: SlowRequest[];
  is_filtered?: boolean;
  missing?: string[];
};

type Identity = {
  kind: string;
  namespace?: string | null;
  name?: string | null;
  api_version?: string;
  provider?: string;
  key_name?: string;
};
/** The YAML of a value and of the one before it. It is null for a value that Kubernetes has not written. */
type Decoding = {
  value: string | null;
  before: string | null;
  identity: Identity | null;
  is_binary_object: boolean;
  has_secret: boolean;
  has_managed_fields: boolean;
};

/** The answer to `load` and `undo`. With a `refusal`, it has no transactions. */
type Plan = {
  /** `sent` is the line of the record that precedes the request. */
  txns: {
    sent: string;
    request: { compare: { key: Base64; mod_revision?: Int64 }[]; success: { request_put?: { value?: Base64 } }[] };
  }[];
  /** The first lines of the record. */
  record?: string;
  /** The number of keys that are skipped because of a lease. */
  leased?: number;
  refusal?: string;

  /** Of a load: the prefix that the file states, and the revision that was compared. */
  prefix?: Base64 | null;
  revision?: Int64;
  /** The same for a repetition. */
  identity?: string;
  unchanged?: number;
  broken_json?: Base64[];
  /** Whether `allows_partial_name` would end the refusal. */
  is_partial_name?: boolean;
  /** For a request with `revisions`: a key that differs from the file, although the plan has left it alone. */
  missed?: Base64 | null;

  /** Of an undo: the number of keys that another client has changed since. */
  changed_since?: number;
  needs_etcdctl?: boolean;
};

/** The response of each call. */
type Responses = {
  "auth/authenticate": { token: string };
  "auth/role/get": { perm?: Permission[] };
  "auth/role/list": { roles?: string[] };
  "auth/status": { enabled?: boolean };
  "auth/user/get": { roles?: string[] };
  "auth/user/list": { users?: string[] };
  check: { broken_json: string | null; risk: string | null };
  decode: Decoding;
  "inspect/activity": Activity;
  "inspect/survey": Survey;
  "inspect/usage": Usage;
  "kv/range": RangeResponse;
  "kv/txn": {
    header: Header;
    succeeded?: boolean;
    responses?: { response_range?: RangeResponse; response_delete_range?: { deleted?: Int64 } }[];
  };
  "lease/leases": { leases?: { ID: Int64 }[] };
  "lease/timetolive": Lease;
  "write-file": { text: string };
};
