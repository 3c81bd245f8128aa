import { keys, parseIdIndexKey, type ShardIndex, type ShardKey, type ShardRecord } from '../../model/entity/rows.js'
import { QUEUE_COUNTERS } from '../../model/entity/shard/queue-index.js'
import { LIMITER, parseLimiterId, queueNameOf } from '../../model/limit/protocol.js'
import { estimateLength } from '../../model/limit/queue.js'
import type { LimiterState } from '../../model/limit/state.js'
import type { GaugeSource, MemoryGauge, Sample, StoredGauge } from '../base/metrics.js'
import type { OperationStats } from '../base/operations.js'
import { readConsumer } from '../storage/inspect/consumers.js'
import { readLimiter } from '../storage/inspect/limits.js'
import { readIndexKeys, shardsOf } from '../storage/inspect/lists.js'
import { codeCountsOf, fleetOf } from '../storage/inspect/run-code.js'
import type { ShardOwner } from './owner.js'

const CONCURRENT_SHARDS = 8

/**
 * Computes a host's gauges. Each host reads the shards that are assigned to it, whether or not it has claimed them. So
 * the sum over all hosts covers the app once, including entities that are not in memory.
 */
export class HostGauges implements GaugeSource {
  readonly #owner: ShardOwner

  constructor(owner: ShardOwner) {
    this.#owner = owner
  }

  get operations(): OperationStats {
    return this.#owner.ports.operations
  }

  *sampleMemory(): Iterable<Sample<MemoryGauge>> {
    const { load, shards, worker, dispatcher, router } = this.#owner
    yield ['paused', Number(router.directory.pause.isPaused)]
    const { overload } = this.#owner.ports.scheduler
    yield ['overload_wait_seconds', (overload?.waitMs ?? 0) / 1_000, overload?.queue ?? 'requests']
    yield ['pending_bytes', load.bytes]
    yield ['watchers', load.watchers]
    for (const { definition, activations, ticker } of shards) {
      let outboxBytes = 0
      for (const { machine } of activations.values()) outboxBytes += machine?.pending.messageBytes ?? 0
      let failingTimers = 0
      for (const activation of activations.values()) failingTimers += activation.failingTimers
      yield ['failing_timers', failingTimers, definition.type]
      if (definition.live !== undefined) yield ['ticking_entities', ticker.size, definition.type]
      yield ['shards', 1, definition.type]
      yield ['entities', activations.size, definition.type]
      yield ['outbox_bytes', outboxBytes, definition.type]
    }
    for (const [task, { concurrency, running }] of Object.entries(worker.taskStats)) {
      yield ['task_slots', concurrency, task]
      yield ['tasks_running', running, task]
      // Samples with the same name and label are added up. This zero makes the gauge appear for an empty queue too.
      yield ['tasks_queued', 0, task]
      yield ['task_queue_age_seconds', 0, task]
    }
    for (const [task, count] of Object.entries(dispatcher.queued)) yield ['tasks_queued', count, task]
    for (const { task, sinceMs } of dispatcher.queuedSince())
      yield ['task_queue_age_seconds', Math.max(0, router.directory.nowMs() - sinceMs) / 1_000, task]
  }

  /** Reads the gauges that need the store. Samples with the same name and label are added up later. */
  async readStored(): Promise<Sample<StoredGauge>[]> {
    const owner = this.#owner
    const { router, ports } = owner
    const { app, entityTypes } = router.directory
    const samples: Sample<StoredGauge>[] = []
    for (const [type, row] of entityTypes) {
      const stored = { app, type, ...row }
      const shards = shardsOf(stored).filter(({ number }) => router.hostOf(type, number) === owner)
      while (shards.length > 0) {
        const reads = shards.splice(0, CONCURRENT_SHARDS).map((shard) => this.#readShard(shard))
        samples.push(...(await Promise.all(reads)).flat())
      }
      // Only a consumer has a `source`, the entity type whose events it reads. The host of the consumer's shard 0
      // reports for the whole consumer. If no host runs the consumer, its lag matters most. Then the host of the
      // source's shard 0 reports it.
      if (row.source === undefined || (router.hostOf(type, 0) ?? router.hostOf(row.source, 0)) !== owner) continue
      const { lag, missed, deadLetters } = await readConsumer(ports.db, stored)
      samples.push(
        ['consumer_lag_commits', lag, type],
        ['consumer_missed_commits', missed, type],
        ['consumer_dead_letters', deadLetters.length, type],
      )
    }
    return samples
  }

  async #readShard(shard: ShardKey): Promise<Sample<StoredGauge>[]> {
    const { definitions, ports, router } = this.#owner
    const { type } = shard
    const suspended = ['suspended_entities', await this.#count(shard, 'suspended'), type] as const
    const record = await ports.db.get<ShardRecord>(keys.shardRecord(shard))
    if (definitions.get(type)?.category !== 'workflow') {
      const limits = type === LIMITER.type ? await this.#readLimits(shard) : []
      const deadLetters = ['dead_letters', await this.#count(shard, 'deadLetters'), type] as const
      return [suspended, deadLetters, ['large_entities', record?.failures?.size ?? 0, type], ...limits]
    }
    const { running = 0, stuck = 0 } = record?.counts ?? {}
    const code = codeCountsOf(type, [record], fleetOf(type, router.directory.hosts))
    return [
      suspended,
      ['runs_running', running, type],
      ['runs_stuck', stuck, type],
      ['runs_diverged', code.diverged, type],
      ['runs_unchecked', code.unchecked, type],
      ['runs_on_old_version', code.onOldVersion, type],
      ['runs_on_old_patch', code.onOldPatch, type],
      ...(definitions.get(type)?.hasQueue ? queueSamples(type, record) : []),
    ]
  }

  /**
   * Counts the holders and waiters of concurrency and rate limits. Each key of a limit is one limiter entity. Nearly
   * all that are in use are in memory, so few have to be read from the store.
   */
  async #readLimits(shard: ShardKey): Promise<Sample<StoredGauge>[]> {
    const { ports, shards } = this.#owner
    const owned = [...shards].find(({ key }) => key.type === shard.type && key.number === shard.number)
    const samples: Sample<StoredGauge>[] = []
    for (const row of await readIndexKeys(ports.db, shard, 'all')) {
      const { id } = parseIdIndexKey(row)
      const machine = owned?.activations.get(id)?.machine ?? (await readLimiter(ports.db, { shard, id }))
      const { holders, queue } = machine.state as LimiterState
      const { name } = parseLimiterId(id)
      samples.push(['limit_holders', holders.size, name], ['limit_waiters', estimateLength(queue), name])
    }
    return samples
  }

  async #count(shard: ShardKey, index: ShardIndex): Promise<number> {
    return (await readIndexKeys(this.#owner.ports.db, shard, index)).length
  }
}

function queueSamples(workflow: string, { counts = {} }: Pick<ShardRecord, 'counts'> = {}): Sample<StoredGauge>[] {
  const name = queueNameOf(workflow)
  return [
    ['limit_holders', counts[QUEUE_COUNTERS.holders] ?? 0, name],
    ['limit_waiters', counts[QUEUE_COUNTERS.waiters] ?? 0, name],
  ]
}
