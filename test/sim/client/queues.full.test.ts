import { describe, expect, it } from 'vitest'
import { keys as appKeys, type ShardKey } from '../../../src/app/model/entity/rows.js'
import type { Holdfast, KeyInput, ScanOptions, Transaction } from '../../../src/client/index.js'
import { table } from '../../../src/client/tables/index.js'
import { limits } from '../../../src/common/base/limits.js'
import { storageOf } from '../../../src/store/storage/state/keys.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'

/** The number of jobs that each queue has lost before it is measured. Each has left two records. */
const DELETED = 6_000
const JOBS = 12
/** What one job may read on all nodes together. Crossing the deleted jobs even once takes 12,000 records. */
const RECORDS_PER_JOB_MAX = 2_500

type JobKeyOf = (index: number) => KeyInput
const jobAt = (index: number): string => `q/${100_000 + index}`
const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, at) => from + at)

class Queues {
  readonly cluster: SimCluster
  readonly db: Holdfast
  #recordsRead = 0

  constructor(cluster: SimCluster) {
    this.cluster = cluster
    this.db = cluster.client()
    for (const { db } of cluster.nodes.map(({ disk }) => disk)) {
      const read = db.range.bind(db)
      db.range = (bounds, done) =>
        read(bounds, (error, rows) => {
          // Neither the change log nor the model's estimate of a range's size is a scan.
          if (storageOf(bounds.gte) !== 0 && Number.isFinite(bounds.limit)) this.#recordsRead += rows.length
          done(error, rows)
        })
    }
  }

  static async start(nodes = 1): Promise<Queues> {
    const small = { latestCacheBytes: 1024 * 1024, walSegmentBytes: 1024 * 1024 }
    const cluster = new SimCluster({ seed: 'queues', nodes, limits: { ...limits, ...small } })
    await cluster.start()
    return new Queues(cluster)
  }

  async write(keys: readonly KeyInput[], as: 'put' | 'delete' | 'expiring'): Promise<void> {
    const operationOf = (key: KeyInput) =>
      as === 'delete' ? { delete: key } : { put: key, value: 1, ...(as === 'expiring' ? { ttl: 1_000 } : {}) }
    for (let from = 0; from < keys.length; from += 500)
      await this.cluster.run(() => this.db.batch(keys.slice(from, from + 500).map(operationOf)))
    await this.cluster.runFor(300)
  }

  /** Writes a queue, and deletes all except its last jobs, without ever scanning it. */
  async drain(jobKeyOf: JobKeyOf): Promise<void> {
    await this.write(range(0, DELETED + JOBS).map(jobKeyOf), 'put')
    await this.write(range(0, DELETED).map(jobKeyOf), 'delete')
  }

  async pop(query: ScanOptions): Promise<unknown> {
    const { key } = (await this.db.scanPage({ limit: 1, ...query })).entries[0]!
    await this.db.delete(key)
    return key
  }

  /** Takes the jobs, and checks their keys and the number of records that each one reads. */
  async expectCheapJobs(take: (job: number) => Promise<unknown>, jobKeyOf: (job: number) => unknown): Promise<void> {
    for (const job of range(0, JOBS)) {
      const before = this.#recordsRead
      expect(await this.cluster.run(() => take(job))).toEqual(jobKeyOf(job))
      await this.cluster.runFor(20)
      expect(this.#recordsRead - before, `the records read for job ${job}`).toBeLessThan(RECORDS_PER_JOB_MAX)
    }
  }
}

const QUEUE = { prefix: 'q/' }
const nextJob = (job: number): string => jobAt(DELETED + job)

describe('taking a job reads few deleted records', () => {
  it('from a queue', async () => {
    const queues = await Queues.start()
    await queues.drain(jobAt)
    await queues.expectCheapJobs(() => queues.pop(QUEUE), nextJob)
  })

  it('from a stack', async () => {
    const queues = await Queues.start()
    await queues.drain((index) => jobAt(DELETED + JOBS - index))
    await queues.expectCheapJobs(
      () => queues.pop({ ...QUEUE, reverse: true }),
      (job) => jobAt(JOBS - job),
    )
  })

  it('from a queue that is empty between jobs, with pages that reach its end', async () => {
    const queues = await Queues.start()
    await queues.drain(jobAt)
    await queues.write(range(0, JOBS).map(nextJob), 'delete')
    const take = (job: number) => queues.db.put(nextJob(JOBS + job), 1).then(() => queues.pop({ ...QUEUE, limit: 100 }))
    await queues.expectCheapJobs(take, (job) => nextJob(JOBS + job))
  })

  it('with urgent jobs that are inserted among the deleted ones, and read in pages', async () => {
    const queues = await Queues.start()
    await queues.drain(jobAt)
    const urgent = (job: number): string => `${jobAt((job * 2_311) % DELETED)}!`
    const take = (job: number) => queues.db.put(urgent(job), 1).then(() => queues.pop({ ...QUEUE, limit: 10 }))
    await queues.expectCheapJobs(take, urgent)
  })

  it('from 40 queues in one range, which are also read together', async () => {
    const queues = await Queues.start()
    const jobKeyOf = (index: number): string => `q/${index % 40}/${100_000 + index}`
    await queues.write(range(0, 4 * DELETED + 40).map(jobKeyOf), 'put')
    await queues.write(range(0, 4 * DELETED).map(jobKeyOf), 'delete')
    const take = async (job: number) => {
      await queues.pop({ prefix: `q/${job}/`, limit: 20 })
      return (await queues.db.scanPage({ ...QUEUE, limit: 5 })).entries.length
    }
    await queues.cluster.run(() => queues.db.scanPage(QUEUE))
    await queues.expectCheapJobs(take, () => 5)
  })

  it('with a delete and a count below a bound that moves', async () => {
    const queues = await Queues.start()
    await queues.drain(jobAt)
    const take = async (job: number) => {
      const due = { start: 'q/', end: nextJob(job + 1) }
      return [await queues.db.count(due), await queues.db.deleteRange(due)]
    }
    await queues.expectCheapJobs(take, () => [1, { deleted: 1 }])
  })

  it('behind expired keys', async () => {
    const queues = await Queues.start()
    await queues.write(range(0, DELETED).map(jobAt), 'expiring')
    await queues.write(range(0, JOBS).map(nextJob), 'put')
    await queues.cluster.runFor(5_000)
    await queues.expectCheapJobs(() => queues.pop(QUEUE), nextJob)
  })

  it.each([false, true])('from one key that is written and deleted again and again (reverse: %s)', async (reverse) => {
    const queues = await Queues.start()
    const cycles = () => range(0, 2_000).flatMap(() => [queues.db.put('q/slot', 1), queues.db.delete('q/slot')])
    await queues.cluster.run(() => Promise.all(cycles()))
    const take = () => queues.db.put('q/slot', 1).then(() => queues.pop({ ...QUEUE, reverse }))
    await queues.expectCheapJobs(take, () => 'q/slot')
  })

  it("from an app's timer index", async () => {
    const queues = await Queues.start()
    const shard: ShardKey = { app: 'app', type: 'type', number: 0 }
    const timerAt = (index: number) => appKeys.index(shard, 'timers', 1_000 + index, 'id') as KeyInput
    await queues.drain(timerAt)
    const due = { start: appKeys.index(shard, 'timers'), end: appKeys.index(shard, 'timers', 1e9) } as ScanOptions
    await queues.expectCheapJobs(
      () => queues.pop({ ...due, keysOnly: true }),
      (job) => timerAt(DELETED + job),
    )
  })

  it("from a table's index", async () => {
    const queues = await Queues.start()
    const { cluster, db } = queues
    const jobs = table<{ id: number; due: number }>()('jobs', { key: ['id'], indexes: { byDue: { on: ['due'] } } })
    await cluster.run(() => jobs.migrate(db))
    for (const isDelete of [false, true]) {
      const ids = range(0, isDelete ? DELETED / 2 : DELETED / 2 + JOBS)
      const change = (tx: Transaction, id: number) =>
        isDelete ? jobs.in(tx).delete([id]) : jobs.in(tx).put({ id, due: id })
      for (let from = 0; from < ids.length; from += 250)
        await cluster.run(() =>
          db.transaction((tx) => Promise.all(ids.slice(from, from + 250).map((id) => change(tx, id)))),
        )
    }
    await cluster.runFor(300)
    const take = () =>
      db.transaction(async (tx) => {
        const { id } = (await jobs.in(tx).index.byDue.scanPage({ limit: 1 })).rows[0]!
        await jobs.in(tx).delete([id])
        return id
      })
    await queues.expectCheapJobs(take, (job) => DELETED / 2 + job)
  })

  it('in a snapshot, while an older snapshot still sees the deleted jobs', async () => {
    const queues = await Queues.start()
    const { cluster, db } = queues
    await queues.write(range(0, DELETED + JOBS).map(jobAt), 'put')
    const first = async (view: Pick<Holdfast, 'scanPage'>) =>
      (await view.scanPage({ ...QUEUE, limit: 1 })).entries[0]!.key
    const older = await cluster.run(() => db.openSnapshot(QUEUE))
    await queues.write(range(0, DELETED).map(jobAt), 'delete')
    const take = (job: number) => db.snapshot(QUEUE, first).finally(() => db.delete(nextJob(job)))
    await queues.expectCheapJobs(take, nextJob)
    expect(await cluster.run(() => first(older))).toBe(jobAt(0))
    await older.close()
  })

  it.each([false, true])('in transactions, which every replica validates (reverse: %s)', async (reverse) => {
    const queues = await Queues.start(3)
    const jobKeyOf = (index: number): string => jobAt(reverse ? DELETED + JOBS - index : index)
    await queues.drain(jobKeyOf)
    const take = () =>
      queues.db.transaction(async (tx) => {
        const { key } = (await tx.scanPage({ ...QUEUE, limit: 1, reverse })).entries[0]!
        tx.delete(key)
        return key
      })
    await queues.expectCheapJobs(take, (job) => jobKeyOf(DELETED + job))
  })

  it('with follower reads, and after a change of leader', async () => {
    const queues = await Queues.start(3)
    const { cluster } = queues
    await queues.drain(jobAt)
    const take = async (job: number) => {
      if (job === JOBS / 2) cluster.crash(cluster.leaderOf(2)!)
      return queues.pop(job % 2 === 0 ? QUEUE : { ...QUEUE, consistency: 'follower' })
    }
    await queues.expectCheapJobs(take, nextJob)
  })

  it('after a restart, once a first scan has crossed them', async () => {
    const queues = await Queues.start()
    const { cluster } = queues
    await queues.drain(jobAt)
    await cluster.run(() => new Promise<void>((resolve) => cluster.node(1).store!.stop(resolve)))
    cluster.crash(1)
    cluster.restart(1)
    await cluster.run(() => queues.db.scanPage({ ...QUEUE, limit: 1 }))
    await cluster.runFor(1_000)
    await queues.expectCheapJobs(() => queues.pop(QUEUE), nextJob)
  })
})
