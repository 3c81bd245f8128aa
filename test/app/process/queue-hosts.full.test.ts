import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { createApp } from '../../../src/app/index.js'
import { startLocalCluster } from '../../../src/testing/index.js'
import { upTo } from '../runtime/entities/fixtures.js'

const ACCOUNTS = upTo(20).map((n) => `account-${n}`)
const KILLS = 6
const EVENTS_PER_KILL = 30
const WAIT = { timeout: 120_000 }

it('no queued event is lost or overtaken while two hosts are killed in turn', { timeout: 600_000 }, async () => {
  const cluster = await startLocalCluster()
  onTestFinished(() => cluster.stop())
  const arrivals = new Map(ACCOUNTS.map((account) => [account, [] as number[]]))
  let arrived = 0
  const endpoint = createServer(({ url }, response) => {
    const [, account, n] = url!.split('/')
    const numbers = arrivals.get(account!)!
    // The step that a kill has interrupted runs again.
    if (numbers.at(-1) !== Number(n)) {
      numbers.push(Number(n))
      arrived++
    }
    response.end()
  })
  await once(endpoint.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => endpoint.close().closeAllConnections())

  async function startHost(): Promise<ChildProcess> {
    const args = [cluster.endpoints.join(), `http://127.0.0.1:${(endpoint.address() as AddressInfo).port}`]
    const host = fork(fileURLToPath(new URL('./queue-host.js', import.meta.url)), args, { execArgv: [], silent: true })
    onTestFinished(() => void host.kill('SIGKILL'))
    await once(host, 'message')
    return host
  }
  const hosts = [await startHost(), await startHost()]
  const app = await createApp(cluster.db, { name: 'hooks', timeout: '2m' })
  onTestFinished(() => app.close())

  const perKill = ACCOUNTS.length * EVENTS_PER_KILL
  for (let kill = 0; kill < KILLS; kill++) {
    const publishing = ACCOUNTS.map(async (account) => {
      for (const _ of upTo(EVENTS_PER_KILL)) await app.entity('account', account).publish!()
    })
    // Each kill comes at another point of a burst.
    await expect.poll(() => arrived, { ...WAIT, interval: 5 }).toBeGreaterThan(kill * perKill + (kill + 1) * 20)
    hosts[kill % 2]!.kill('SIGKILL')
    expect(arrived).toBeLessThan((kill + 1) * perKill)
    hosts[kill % 2] = await startHost()
    await Promise.all(publishing)
  }

  await expect.poll(() => arrived, WAIT).toBeGreaterThanOrEqual(KILLS * perKill)
  const inOrder = upTo(KILLS * EVENTS_PER_KILL).map((n) => n - 1)
  expect(Object.fromEntries(arrivals)).toEqual(Object.fromEntries(ACCOUNTS.map((account) => [account, inOrder])))
  const counts = () => app.listRuns({ workflow: 'deliver' }).counts()
  await expect.poll(counts, WAIT).toMatchObject({ completed: KILLS * perKill, running: 0, stuck: 0 })
})
