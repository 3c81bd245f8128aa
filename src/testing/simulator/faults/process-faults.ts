import { assertNever } from '../../../common/base/assert.js'
import type { SimNode } from '../node.js'
import type { Fault, FaultAction, FaultTarget } from '../plans/fault-plan.js'
import type { EndFault, FaultContext } from './context.js'

export type ProcessFault = Fault & {
  kind: 'crash' | 'kill' | 'off' | 'pause' | 'slow' | 'clock' | 'drift' | 'transfer' | 'drain'
}

/** Injects the process and clock faults of a plan. */
export class ProcessFaults {
  readonly #context: FaultContext

  constructor(context: FaultContext) {
    this.#context = context
  }

  inject(fault: ProcessFault): EndFault {
    switch (fault.kind) {
      case 'crash':
        return this.#end(fault.targets, (id) => this.#context.cluster.crash(id))
      case 'kill':
        return this.#end(fault.targets, (id) => this.#context.cluster.kill(id))
      case 'off':
        return this.#end([fault.target], (id) => this.#context.cluster.switchOff(id))
      case 'pause':
        return this.#pause(fault)
      case 'slow':
        return this.#onServing(fault.target, (node) => node.slowDown(fault.factor))
      case 'clock':
        return this.#onServing(fault.target, (node) => node.jumpClock(fault.byMs))
      case 'drift':
        return this.#onServing(fault.target, (node) => node.drift(fault.rate))
      case 'transfer':
        return this.#onServing(fault.target, (node) => this.#transfer(node))
      case 'drain':
        return this.#onServing(fault.target, (node) => this.#drain(node))
      default:
        return assertNever(fault)
    }
  }

  heal(): void {
    for (const { id } of this.#context.cluster.nodes) {
      this.#context.restart(id)
      this.#context.cluster.resume(id)
    }
  }

  #end(targets: readonly FaultTarget[], end: (id: number) => void): EndFault {
    const { cluster } = this.#context
    const victims = this.#context.resolve(targets).filter((id) => cluster.node(id).isUp)
    for (const id of victims) end(id)
    if (victims.length === 0) return null
    return () => {
      for (const id of victims) this.#context.restart(id)
    }
  }

  #pause({ targets, suspended }: FaultAction & { kind: 'pause' }): EndFault {
    const { cluster } = this.#context
    const victims = this.#context.resolve(targets).filter((id) => cluster.node(id).isUp && !cluster.node(id).isPaused)
    for (const id of victims) cluster.pause(id, { suspended })
    if (victims.length === 0) return null
    return () => {
      for (const id of victims) cluster.resume(id)
    }
  }

  #onServing(target: FaultTarget, act: (node: SimNode) => EndFault): EndFault {
    const node = this.#context.cluster.node(this.#context.resolve([target])[0]!)
    return node.isServing && !node.isPaused ? act(node) : null
  }

  /** Transfers each leadership of the node to a random other voter, even one that is down. */
  #transfer(node: SimNode): EndFault {
    const leaders = [...node.store!.replicas].filter(({ isLeader }) => isLeader)
    let begun = 0
    node.listener!.process.enter(() => {
      for (const replica of leaders) {
        const { voters } = replica.raft.configuration
        replica.syncTicks()
        const others = voters.filter((id) => id !== replica.id)
        if (replica.raft.transferLeadership(this.#context.random.pick(others))) begun++
      }
    })
    return begun === 0 ? null : () => {}
  }

  /**
   * Shuts the node down gracefully. When the fault ends, the node is crashed if it is still running, and then
   * restarted.
   */
  #drain(node: SimNode): EndFault {
    const { cluster } = this.#context
    const { store, listener } = node
    const end = (): void => {
      if (node.listener === listener) cluster.crash(node.id)
    }
    // End the process only after the loop iteration in which the store reports that it has stopped.
    const ended = () => void cluster.scheduler.schedule(0, end)
    listener!.process.enter(() => store!.drain(() => store!.stop(ended)))
    return () => {
      end()
      this.#context.restart(node.id)
    }
  }
}
