import type { Descriptor, NodeInfo } from '../../../common/base/descriptor.js'

/** The nodes and ranges that a new cluster starts with. */
export interface BootstrapConfig {
  /** How many voters each range should have. Default: as many as the initial ranges have. */
  readonly replicationFactor?: number
  /** The range version of the initial ranges. Default: 1. */
  readonly rangeVersion?: number | undefined
  readonly nodes: readonly NodeInfo[]
  readonly ranges: readonly Descriptor[]
}
