/**
 * The Holdfast client. Start with {@link connect}.
 *
 * @module holdfast
 */

export type { Role } from '../common/access/policy.js'
export type { Duration } from '../common/base/duration.js'
export { type ErrorCode, HoldfastError } from '../common/base/errors.js'
export type { Instant } from '../common/base/instant.js'
export type { LeveledLogger } from '../common/base/logger.js'
export type { TupleElement } from '../common/base/tuple.js'
export type { Codec } from '../common/protocol/codecs.js'
export type { PlacementReport } from '../common/protocol/placement.js'
export type { AuthApi, UserInfo, UserSettings } from './auth.js'
export type {
  Bucket,
  BucketCallOptions,
  BucketEntry,
  BucketInfo,
  BucketKey,
  BucketPutOptions,
  BucketScanOptions,
  BucketStream,
} from './buckets/types.js'
export { connect } from './connect.js'
export { ConditionFailedError, type ConditionOptions, type FailedCheck } from './data/conditions.js'
export type { Consistency } from './data/consistency.js'
export type { JsonKey } from './data/key-json.js'
export type { KeyInput, KeyType, StoredKey } from './data/keys.js'
export { type InitOptions, type InitResult, initCluster } from './init.js'
export type { Election, Lock, LockOptions } from './locks/types.js'
export type { RecoveryPlan, RecoveryReport } from './recovery/types.js'
export type { SpanOptions } from './scans/spans.js'
export type { EntryPage, ScanQuery } from './scans/types.js'
export type { ClusterStatus, NodeReport, RangeInfo, RangeReport } from './status.js'
export { outsideTransaction } from './transactions/callback-scope.js'
export type {
  Guard,
  Reader,
  Snapshot,
  SnapshotHandle,
  Transaction,
  TransactionOptions,
  TransactionWriteOptions,
} from './transactions/types.js'
export type {
  BatchOperation,
  BatchOptions,
  CallOptions,
  Change,
  ChangeBatch,
  ClusterApi,
  ClusterSettings,
  ConnectOptions,
  CountOptions,
  DeleteOptions,
  Entry,
  ExpireOptions,
  Holdfast,
  IncrementOptions,
  PutOptions,
  ReadOptions,
  ScanOptions,
  WatchOptions,
} from './types.js'
