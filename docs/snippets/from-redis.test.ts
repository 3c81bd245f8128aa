import { SeededRandom, simulate } from 'holdfast-server/testing'
import { expect, it, vi } from 'vitest'
import { addPoints, CONFIG, countView, enqueueReceipt, mail, sendReceipt, topTen, watchConfig } from './from-redis.js'

it('yields only whole configurations, in order, while the leader crashes', async () => {
  const cluster = simulate({ seed: 1 })
  const configs = [{ host: 'a', port: 1 }, { host: 'b', port: 2 }, { host: 'c' }]
  await cluster.run(async () => {
    const save = ({ host, port }: { host: string; port?: number }) =>
      cluster.db.batch([
        { put: [CONFIG, 'host'], value: host },
        port === undefined ? { delete: [CONFIG, 'port'] } : { put: [CONFIG, 'port'], value: port },
      ])
    await save(configs[0]!)

    const seen: unknown[] = []
    for await (const config of watchConfig(cluster.client())) {
      if (JSON.stringify(config) === JSON.stringify(seen.at(-1))) continue
      seen.push(config)
      if (seen.length === configs.length) break
      if (seen.length === 2) cluster.crash('leader')
      await save(configs[seen.length]!)
    }
    expect(seen).toStrictEqual(configs)
  })
})

it('counts each concurrent view once, and starts again an hour after the first', async () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  await cluster.run(
    async () => {
      const views = await Promise.all(Array.from({ length: 20 }, () => countView(cluster.client(), 'home')))
      expect(new Set(views.map(({ total }) => total))).toEqual(new Set(views.map((_, index) => index + 1)))

      await cluster.skip('59m')
      expect(await countView(cluster.db, 'home')).toEqual({ total: 21, thisHour: 21 })
      await cluster.skip('2m')
      expect(await countView(cluster.db, 'home')).toEqual({ total: 22, thisHour: 1 })
    },
    { timeout: '2h' },
  )
})

it('refuses to count on from a number that was stored as a string', async () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  await cluster.run(async () => {
    await cluster.db.put(['views', 'home'], '5')
    await expect(countView(cluster.db, 'home')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })
})

it('ranks players as sorting an array does, with concurrent, negative and fractional points', async () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  const random = new SeededRandom(1)
  const wins = Array.from({ length: 60 }, () => ({
    player: random.pick([...'abcdefghijkl']),
    points: random.pick([-20, -1, 0, 0.5, 9, 100]),
  }))
  const expected = [...Map.groupBy(wins, ({ player }) => player)]
    .map(([player, own]) => ({ player, score: own.reduce((sum, { points }) => sum + points, 0) }))
    .toSorted((a, b) => b.score - a.score || b.player.localeCompare(a.player))

  await cluster.run(async () => {
    await Promise.all(wins.map(({ player, points }) => addPoints(cluster.db, player, points)))
    expect(await topTen(cluster.db)).toEqual(expected.slice(0, 10))
    expect(await cluster.db.count({ prefix: ['ranking'] })).toBe(expected.length)
  })
})

it('finishes every job when a worker dies in the middle of some, and repeats those with the same key', async () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  const addresses = Array.from({ length: 10 }, (_, index) => `user-${index}@example.com`)
  const delivered = new Map<string, string>()
  const send = vi.spyOn(mail, 'send').mockImplementation((address, { idempotencyKey }) => {
    delivered.set(idempotencyKey, address)
    return cluster.clock.sleep('5s')
  })

  await cluster.run(async () => {
    const worker = await cluster.host({ name: 'shop', modules: [sendReceipt] })
    for (const address of [...addresses, ...addresses]) await enqueueReceipt(worker, `order of ${address}`, address)
    await cluster.clock.sleep('1s')
    expect(send).toHaveBeenCalledTimes(4)
    worker.crash()

    const successor = await cluster.host({ name: 'shop', modules: [sendReceipt] })
    for (const address of addresses) await successor.getRun(sendReceipt, `order of ${address}`).result()
  })
  expect([...delivered.values()].toSorted()).toEqual(addresses)
  expect(send).toHaveBeenCalledTimes(addresses.length + 4)
})
