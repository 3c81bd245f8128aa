import type { HostThroughput } from './hosts.js'
import type { NodeThroughput } from './nodes.js'

export interface ScaleResults {
  readonly quotaPercent: number
  readonly callersPerProcess: number
  readonly nodes: readonly NodeThroughput[]
  readonly hosts: readonly HostThroughput[]
}
