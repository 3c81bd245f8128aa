import type { EntityMachine, Transition } from '../../../model/entity/machine.js'
import type { EventsRequest, Respond, WatchRequest } from '../../base/messages.js'
import type { ActiveEntity } from '../active-entity.js'
import type { CpuAccount } from '../cpu-quotas.js'
import { DurableViews } from './durable-views.js'
import { EventWatchers } from './events.js'

/** The watchers of an entity's events and of the views of its durable state. Each kind exists only while it is watched. */
export class EntityWatchers {
  readonly #entity: ActiveEntity
  #events: EventWatchers | null = null
  #views: DurableViews | null = null

  constructor(entity: ActiveEntity) {
    this.#entity = entity
  }

  get isEmpty(): boolean {
    return this.#events === null && this.#views === null
  }

  poll(machine: EntityMachine, request: EventsRequest | WatchRequest, respond: Respond): void {
    if (request.op === 'events') {
      this.#events ??= new EventWatchers(this.#entity, machine)
      this.#events.poll(machine, request, respond)
    } else {
      this.#views ??= new DurableViews(this.#entity)
      this.#views.poll(machine, request, respond)
    }
  }

  /** Prepares the updates for a transition that is not committed yet. `writerCpu` pays for the CPU time of the views. */
  record(machine: EntityMachine, transition: Transition, writerCpu: readonly CpuAccount[]): void {
    this.#events?.record(transition)
    this.#views?.record(machine, transition, writerCpu)
  }

  /** Sends the updates of the transitions that are committed. */
  publish(): void {
    this.#events?.publish()
    this.#views?.publish()
  }

  onHistoryErased(): void {
    this.#events?.clear()
  }

  /** The whole log is gone, and the revision is 0 again until the next one begins. */
  onLogErased(): void {
    this.#events?.onPurged()
  }

  /** Answers expired polls, and forgets the watchers that have stopped polling. For `retained`, see `FeedTable.sweep`. */
  sweep(nowMs: number, retained: { bytes: number }): void {
    const hasEventWatchers = this.#events?.sweep(nowMs, retained)
    if (!hasEventWatchers) this.#events = null
    this.#views?.watchers.sweep(nowMs, retained)
    if (!this.#views?.watchers.isWatched) this.#views = null
  }
}
