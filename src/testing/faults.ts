import { expectArgument, invalidArgument } from '../common/base/arguments.js'
import { type Duration, durationMs } from '../common/base/duration.js'
import {
  type Fault,
  type FaultAction,
  type FaultTarget,
  PARTITION_SHAPES,
  type PartitionShape,
} from './simulator/plans/fault-plan.js'
import { healthyLink } from './simulator/world/network.js'
import { signedDurationMs } from './simulator/world/virtual-clock.js'

/**
 * A fault for {@link SimulatedCluster.inject}. A node that the fault stops is restarted when the fault ends.
 *
 * @experimental
 */
export type InjectedFault =
  | {
      /**
       * - `'crash'`: the node stops and loses unsynced writes. Its connections are closed.
       * - `'power off'`: like a crash, but connections stay open, so the other ends notice only through timeouts.
       * - `'kill'`: `kill -9`. Unsynced writes survive in the operating system's cache.
       * - `'pause'`: SIGSTOP, and SIGCONT when the fault ends.
       * - `'drain'`: the node transfers its leaderships and shuts down gracefully.
       * - `'connection reset'`: all connections of the node are closed once.
       * - `'disk full'`, `'disk hang'`, `'fsync failure'`: the disk has no space, stops responding, or fails to sync.
       * - `'disk wipe'`, `'disk corruption'`: the node crashes and loses its whole disk, or one log entry. These faults
       *   never affect more than a minority of the replicas at a time.
       */
      readonly kind:
        | 'crash'
        | 'power off'
        | 'kill'
        | 'pause'
        | 'drain'
        | 'connection reset'
        | 'disk full'
        | 'disk hang'
        | 'fsync failure'
        | 'disk wipe'
        | 'disk corruption'
      /** The affected node. */
      readonly target: FaultTarget
    }
  | {
      /** Blocks network links. */
      readonly kind: 'partition'
      /** The affected node. */
      readonly target: FaultTarget
      /**
       * Which links are blocked.
       * @defaultValue `'isolate'`
       */
      readonly shape?: PartitionShape
    }
  | {
      /** Shifts a node's wall clock. */
      readonly kind: 'clock skew'
      /** The affected node. */
      readonly target: FaultTarget
      /** How far the clock is ahead. A negative value sets it back. */
      readonly offset: Duration
    }
  | {
      /** Degrades all network links. */
      readonly kind: 'slow network'
      /** The one-way latency. */
      readonly delay: Duration
      /**
       * The probability that a message is lost, from 0 to 1.
       * @defaultValue 0
       */
      readonly loss?: number
    }

/** A fault that starts and ends at given virtual times. See {@link SimulateOptions.faults}. @experimental */
export type ScheduledFault = InjectedFault & {
  /** When the fault starts, counted from the start of the first `run`. */
  readonly at: Duration
  /** How long the fault lasts. */
  readonly duration: Duration
}

/** The simulator's action for each kind of fault that has no parameter besides its target. */
const SIMPLE_FAULTS = {
  crash: (target) => ({ kind: 'crash', targets: [target] }),
  'power off': (target) => ({ kind: 'off', target }),
  kill: (target) => ({ kind: 'kill', targets: [target] }),
  pause: (target) => ({ kind: 'pause', targets: [target], suspended: false }),
  drain: (target) => ({ kind: 'drain', target }),
  'connection reset': (target) => ({ kind: 'connections', how: 'reset', target }),
  'disk full': (target) => ({ kind: 'full', target }),
  'disk hang': (target) => ({ kind: 'hang', target }),
  'fsync failure': (target) => ({ kind: 'fsync', target }),
  'disk wipe': (target) => ({ kind: 'disk fault', mode: 'wiped', target }),
  'disk corruption': (target) => ({ kind: 'disk fault', mode: 'entry corrupt', target }),
} satisfies Record<string, (target: FaultTarget) => FaultAction>

const KINDS = [...Object.keys(SIMPLE_FAULTS), 'partition', 'clock skew', 'slow network']

/** Validates a user's fault for a cluster of `nodes` nodes, and converts it to the simulator's representation. */
export function toFaultAction(
  fault: InjectedFault,
  nodes: number,
): Exclude<FaultAction, { kind: 'split' | 'crash after' }> {
  expectArgument('the fault', fault, 'an object')
  if (!KINDS.includes(fault.kind)) throw invalidArgument('kind', fault.kind, `one of ${KINDS.join(', ')}`)
  if (fault.kind === 'slow network') {
    if ('jitter' in fault) throw invalidArgument('jitter', fault.jitter, 'only delay and loss')
    const { delay, loss = 0 } = fault
    if (!Number.isFinite(loss) || loss < 0 || loss > 1) throw invalidArgument('loss', loss, 'a number from 0 to 1')
    const quality = {
      ...healthyLink,
      delayMs: durationMs('delay', delay),
      jitterMs: 0,
      loss,
    }
    return { kind: 'links', quality }
  }
  const target = fault.target === 'leader' ? 'leader' : expectNodeId(fault.target, nodes)
  if (fault.kind === 'clock skew') return { kind: 'clock', target, byMs: signedDurationMs('offset', fault.offset) }
  if (fault.kind !== 'partition') return SIMPLE_FAULTS[fault.kind](target)
  const { shape = 'isolate' } = fault
  if (!PARTITION_SHAPES.includes(shape)) throw invalidArgument('shape', shape, `one of ${PARTITION_SHAPES.join(', ')}`)
  return { kind: 'partition', shape, targets: [target] }
}

/** Like {@link toFaultAction}, for a fault with a start time and a duration. */
export function toPlannedFault(fault: ScheduledFault, nodes: number): Fault {
  const action = toFaultAction(fault, nodes)
  return { ...action, atMs: durationMs('at', fault.at), forMs: durationMs('duration', fault.duration) }
}

/** Returns `id` if a cluster of `nodes` nodes has such a node, and throws `INVALID_ARGUMENT` otherwise. */
export function expectNodeId(id: number, nodes: number): number {
  if (Number.isInteger(id) && id >= 1 && id <= nodes) return id
  throw invalidArgument('the node', id, `a node id from 1 to ${nodes}, or 'leader' as the target of a fault`)
}
