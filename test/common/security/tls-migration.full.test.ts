import { afterAll, expect, it, vi } from 'vitest'
import type { CreateAppOptions } from '../../../src/app/index.js'
import type { Holdfast } from '../../../src/client/index.js'
import type { NodeOptions } from '../../../src/server/index.js'
import { waitUntilServing } from '../../server/support.js'
import { WAIT } from '../../support/wait.js'
import { Box, DEADLINE_MS, TlsFixture } from './fixture.js'

const USERS = { ann: ['read:*', 'write:*', 'call:app/box'] }
const BOXES = ['a', 'b', 'c', 'd']
const HOST = { entities: [Box], http: '127.0.0.1:0' }
const fixture = new TlsFixture()
afterAll(() => fixture.clear())

/** Stands in for an application process: a client with an app. */
async function program(connecting: Promise<Holdfast>, options: Partial<CreateAppOptions> = {}) {
  const db = await connecting
  const app = await fixture.open(db, { timeout: DEADLINE_MS, ...options })
  return { db, app, stop: () => app.close().then(() => db.close()) }
}

it('a plaintext cluster migrates to TLS in three steps, and no call fails or runs twice', async () => {
  await Promise.all([fixture.cluster(3), fixture.certify(USERS)])
  const hosts = [
    await program(fixture.connect(fixture.nodes), HOST),
    await program(fixture.connect(fixture.nodes), HOST),
  ]
  let caller = await program(fixture.connect(fixture.nodes))

  let [rounds, isOver] = [0, false]
  const load = (async () => {
    while (!isOver) {
      const boxes = BOXES.map(async (id) => (await caller.app.entity(Box, id).add())[0])
      const counts = await Promise.all([caller.db.increment('n', 1, { timeout: DEADLINE_MS }), ...boxes])
      expect(new Set(counts)).toEqual(new Set([++rounds]))
    }
  })()
  const expectProgress = (from = rounds) =>
    Promise.race([load, vi.waitFor(() => expect(rounds).toBeGreaterThan(from + 2), WAIT)])
  const restartNodes = async (watcher: Holdfast, options: Partial<NodeOptions>) => {
    for (const node of fixture.nodes) {
      await node.stop()
      await node.start({ certs: fixture.certs('node-all'), ...options })
      await waitUntilServing(watcher, { nodes: 3, ranges: 2 })
      await expectProgress()
    }
  }
  const restartPrograms = async (options: Partial<CreateAppOptions>) => {
    const before = caller
    caller = await program(fixture.as('user-ann'), options)
    await expectProgress()
    await before.stop()
    const keyed = caller.app.entity(Box, 'keyed').withOptions({ idempotencyKey: caller.app.idempotencyKey() })
    const first = await keyed.add()
    for (const at of hosts.keys()) {
      await hosts[at]!.stop()
      hosts[at] = await program(fixture.as('host-app'), { ...HOST, ...options })
      await expectProgress()
    }
    expect(await keyed.add()).toEqual(first)
  }
  const postPlain = () =>
    vi.waitUntil(async () => {
      const response = await fetch(`${hosts[0]!.app.url!.replace('https', 'http')}/box/front/add`, { method: 'POST' })
      return response.ok ? response.json() : response.status !== 503 && response.status
    }, WAIT)
  const modes = async () => (await fixture.root.cluster.status()).nodes.map(({ security }) => security)

  await restartNodes(caller.db, { insecure: true })

  await fixture.makeUsers(USERS)
  await restartPrograms({ insecure: true })
  const late = await program(fixture.connect(fixture.nodes))
  expect(await late.app.entity(Box, 'front').add()).toEqual([1, null])
  expect(await postPlain()).toEqual([2, null])
  await late.stop()
  await restartPrograms({})
  expect(await postPlain()).toBe(401)

  await restartNodes(fixture.root, {})
  isOver = true
  await load
  await expect.poll(() => modes()).toEqual(['tls', 'tls', 'tls'])
})
