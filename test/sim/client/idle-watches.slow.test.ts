import { describe, expect, it } from 'vitest'
import { HoldfastError } from '../../../src/common/base/errors.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import { putWrite } from '../../store/replicas/requests.js'
import { dropResolverMessages, stepwise } from '../transactions/stepper.js'
import { keyAt, ManyWatches } from './many-watches.js'

/** A follower learns of a commit with the next heartbeat. A change then takes a few round trips. */
const PROMPT_MS = 150

describe('idle watches', () => {
  it('share one poll per range, and a change wakes only those of its key', async () => {
    const many = await ManyWatches.start({ splitAt: [rawKey(keyAt(100))] })
    const followers = await many.open(200)
    expect((await many.idleFor(5_000)).polls).toBeLessThanOrEqual(10)
    const counts = await many.during(async () => {
      expect(await many.delayOf(keyAt(7), followers[7]!)).toBeLessThan(PROMPT_MS)
    })
    expect(counts.batches).toBe(1)
    expect(followers.flatMap(({ changes }) => changes)).toEqual([`${keyAt(7)}=1`])
  })

  it('get every change promptly while others open and close', async () => {
    const many = await ManyWatches.start()
    const followers = await many.open(50)
    const delays: number[] = []
    for (let round = 0; round < 50; round++) {
      const brief = Array.from({ length: 5 }, (_, at) => many.follow({ prefix: keyAt(5 * round + at, 'x/') }))
      delays.push(await many.delayOf(keyAt(round), followers[round]!))
      await many.cluster.runWhile(() => brief[4]!.cursor === null, 1_000)
      delays.push(await many.delayOf(keyAt(5 * round + 4, 'x/'), brief[4]!))
      for (const follower of brief) follower.close()
    }
    expect(Math.max(...delays)).toBeLessThan(PROMPT_MS)
    expect(followers.map(({ changes }) => changes.length)).toEqual(followers.map(() => 1))
  })

  it.each([
    { where: 'inside', prefix: 'w/10001/' },
    { where: 'outside', prefix: 'x/' },
  ])('miss no change that is written while they park $where the span of the shared poll', async ({ prefix }) => {
    const many = await ManyWatches.start({ nodes: 1 })
    const followers = await many.open(20)
    const { follower, deliver } = await many.followWithLateReply(prefix)
    await many.put(prefix)
    await many.delayOf(keyAt(3), followers[3]!)
    deliver()
    await many.cluster.runFor(PROMPT_MS)
    expect(follower.changes).toEqual([`${prefix}=1`])
  })

  it('stop polling once all are closed', async () => {
    const many = await ManyWatches.start({ nodes: 1 })
    const followers = await many.open(50)
    for (const follower of followers) follower.close()
    await many.cluster.runFor(100)
    expect((await many.idleFor(5_000)).polls).toBe(0)
    expect(new Set(followers.map(({ error }) => error?.code))).toEqual(new Set(['CANCELLED']))
  })

  it('keep their cursors valid beyond the history retention', async () => {
    const many = await ManyWatches.start({ nodes: 1, limits: { historyRetentionMs: 20_000 } })
    const followers = await many.open(50)
    for (let i = 0; i < 6; i++) await many.put('other').then(() => many.cluster.runFor(10_000))
    const resumed = many.follow({ prefix: keyAt(3), from: followers[3]!.cursor! })
    expect(await many.delayOf(keyAt(3), resumed)).toBeLessThan(PROMPT_MS)
  })

  it('are not delayed by a watch that has stopped reading, which misses nothing', async () => {
    const many = await ManyWatches.start()
    const followers = await many.open(50)
    const slow = many.db.watch({ prefix: 'w/' })[Symbol.asyncIterator]()
    await many.cluster.run(() => slow.next())
    const first = slow.next()
    await many.cluster.runFor(1_000)
    for (let at = 0; at < 20; at++) expect(await many.delayOf(keyAt(at), followers[at]!)).toBeLessThan(PROMPT_MS)
    await many.cluster.runFor(30_000)
    const keys = (await first).value!.changes.map(({ key }: { key: unknown }) => key)
    while (keys.length < 20)
      for (const { key } of (await many.cluster.run(() => slow.next())).value!.changes) keys.push(key)
    expect(keys).toEqual(Array.from({ length: 20 }, (_, at) => keyAt(at)))
  })

  it('stay parked through a split, and one across the boundary gets a batch whole', async () => {
    const many = await ManyWatches.start()
    const across = many.follow({ prefix: 'w/' })
    const followers = await many.open(200)
    const split = await many.during(async () => {
      await many.cluster.run(() => many.writer.batch([keyAt(1), keyAt(199)].map((put) => ({ put, value: 0 }))))
      await many.cluster.run(() => many.core.split(rawKey(keyAt(100))))
      await many.cluster.runFor(3_000)
    })
    expect(split.polls).toBeLessThan(50)
    for (const at of [2, 150]) expect(await many.delayOf(keyAt(at), followers[at]!)).toBeLessThan(PROMPT_MS)
    await many.cluster.runFor(PROMPT_MS)
    expect(across.changes).toEqual([`${keyAt(1)}=0`, `${keyAt(199)}=0`, `${keyAt(2)}=1`, `${keyAt(150)}=1`])
  })
})

describe('puts to keys that nobody watches', () => {
  it.each([
    { where: 'outside the watched keys', keyOf: (at: number) => `z/${at}`, pollsMax: 5 },
    { where: 'between two sets of watches', keyOf: (at: number) => `m/${at}`, pollsMax: 10 },
    {
      where: 'among the watches',
      keyOf: (at: number) => `w/${100_001 + ((at * 37) % 199)}`.slice(0, -1),
      pollsMax: 100,
    },
  ])('cause few polls if they lie $where', async ({ keyOf, pollsMax }) => {
    const many = await ManyWatches.start({ nodes: 1 })
    await many.open(20, 'a/')
    const followers = await many.open(200)
    const write = () =>
      many.cluster.run(async () => {
        for (let at = 0; at < 500; at++) await many.writer.put(keyOf(at), at)
      })
    await write().then(() => many.cluster.runFor(1_000))
    expect((await many.during(write)).polls).toBeLessThan(pollsMax)
    expect(await many.delayOf(keyAt(9), followers[9]!)).toBeLessThan(PROMPT_MS)
  })

  it('divide a shared poll only while they last', async () => {
    const many = await ManyWatches.start({ nodes: 1, limits: { historyRetentionMs: 100_000 } })
    await many.open(20, 'a/')
    await many.open(20)
    await many.cluster.run(() =>
      many.writer.batch(Array.from({ length: 100 }, (_, at) => ({ put: `m/${at}`, value: 1 }))),
    )
    await many.cluster.runFor(2_000)
    expect((await many.idleFor(5_000)).polls).toBeGreaterThan(7)
    await many.cluster.runFor(10_000)
    expect((await many.idleFor(5_000)).polls).toBeLessThan(7)
  })
})

describe('a shared poll that fails', () => {
  const denied = new HoldfastError('PERMISSION_DENIED', 'the user may not read the whole span')
  const onlyUnder = (prefixes: string[]) => (span: { start: string; end: string | null }) =>
    prefixes.map(rawKey).some((prefix) => span.start.startsWith(prefix) && span.end?.startsWith(prefix)) ? null : denied

  it('is divided at the limits of the permissions, and a revocation ends only the watches that it concerns', async () => {
    const many = await ManyWatches.start({ nodes: 1 })
    const prefixes = ['a/', 'w/']
    many.failPolls((span) => onlyUnder(prefixes)(span))
    const [revoked, kept] = [await many.open(30, 'a/'), await many.open(100)]
    expect((await many.idleFor(5_000)).polls).toBeLessThanOrEqual(10)
    prefixes.shift()
    await many.cluster.runFor(2_000)
    expect(revoked.map(({ error }) => error)).toEqual(revoked.map(() => denied))
    expect(await many.delayOf(keyAt(9), kept[9]!)).toBeLessThan(PROMPT_MS)
  })

  it('ends each watch at its own timeout, and the others outlast the outage', async () => {
    const many = await ManyWatches.start({ nodes: 1 })
    const [impatient, patient] = [await many.open(10, 'a/', { timeout: '3s' }), await many.open(50)]
    many.cluster.crash(1)
    await many.cluster.runFor(4_000)
    expect(impatient.map(({ error }) => error?.code)).toEqual(impatient.map(() => 'UNAVAILABLE'))
    await many.cluster.runFor(15_000)
    many.cluster.restart(1)
    expect((await many.idleFor(5_000)).polls).toBeLessThan(30)
    expect(await many.delayOf(keyAt(9), patient[9]!)).toBeLessThan(PROMPT_MS)
  })

  it('tells every watch of a rollback of the data directories, even one that parks beside newer ones', async () => {
    const many = await ManyWatches.start({ nodes: 1 })
    const { cluster } = many
    cluster.crash(1)
    const copy = cluster.node(1).disk.copy()
    cluster.restart(1)
    await many.put('lost')
    const followers = await many.open(20)
    const late = await many.followWithLateReply('x/')
    cluster.rollBackAll([copy])
    cluster.restart(1)
    await cluster.runFor(10_000)
    expect(followers.map(({ error }) => error?.code)).toEqual(followers.map(() => 'DATA_LOSS'))
    const newer = await many.open(20)
    late.deliver()
    await cluster.runFor(2_000)
    expect(late.follower.error?.code).toBe('DATA_LOSS')
    expect(await many.delayOf(keyAt(9), newer[9]!)).toBeLessThan(PROMPT_MS)
  })

  it.each([
    { when: 'before', delayMsMax: 1_500 },
    { when: 'ten seconds after', delayMsMax: PROMPT_MS },
  ])('isolates a lock that stays, if the watches open $when it', async ({ when, delayMsMax }) => {
    const test = stepwise(async (s) => {
      const many = new ManyWatches(s.cluster)
      let followers = when === 'before' ? await many.open(100) : null
      const tx = s.begin()
      await s.send(tx.prepare([putWrite('w/10005', 'locked')]))
      const restore = dropResolverMessages()
      if (followers === null) await s.cluster.runFor(10_500).then(() => many.put('n'))
      followers ??= await many.open(100)
      const delays = [await many.delayOf(keyAt(9), followers[9]!), await many.delayOf(keyAt(90), followers[90]!)]
      const { polls } = await many.idleFor(5_000)
      restore()
      expect(delays[0]).toBeLessThan(delayMsMax)
      expect(delays[1]).toBeLessThan(PROMPT_MS)
      expect(polls).toBeLessThan(50)
    })
    await test()
  })
})
