export type { Role } from '../common/access/policy.js'
export { type ErrorCode, errorCatalogue, errorCodes, HoldfastError } from '../common/base/errors.js'
export type { NodeHealth, NodeIntent, OrderKind, PlacementRule, PlacementSettings } from '../common/base/placement.js'
export type { TupleElement } from '../common/base/tuple.js'
export type { Codec } from '../common/protocol/codecs.js'
export type { NodePlacement, PlacementOperation, PlacementReport } from '../common/protocol/placement.js'
export type { NodeSecurity } from '../common/protocol/status.js'
export type { AccessCalls, UserInfo, UserSettings } from './access.js'
export { type ConnectOptions, connect } from './connect.js'
export type { CredentialOptions } from './credentials.js'
export { ConditionFailed, type ConditionOptions, type FailedCheck } from './data/conditions.js'
export type { Consistency, ConsistencyOptions } from './data/consistency.js'
export type { DecodedKey, KeyInput, Namespace, StoredKey } from './data/keys.js'
export { type InitOptions, type InitResult, initCluster } from './init.js'
export type { MissingWrites, RecoveryPlan, RecoveryReport, RecoverySpan } from './recovery/types.js'
export type { SpanOptions } from './scans/spans.js'
export type { ClusterStatus, NodeReport, RangeInfo, RangeReport, ReplicaReport } from './status.js'
export type {
  AddOptions,
  BatchOperation,
  BatchOptions,
  CallLimits,
  Change,
  ChangeBatch,
  ChangesOptions,
  ClusterCalls,
  DefiniteOption,
  DeleteOptions,
  Entry,
  Given,
  Holdfast,
  PlacementOptions,
  PutOptions,
  ReadOptions,
  ScanOptions,
  StoredOptions,
} from './types.js'
