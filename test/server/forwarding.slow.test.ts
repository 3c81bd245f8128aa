import { once } from 'node:events'
import net from 'node:net'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { ClientCore } from '../../src/client/core.js'
import { AuthConnection } from '../../src/client/grpc/auth-connection.js'
import { GrpcConnector } from '../../src/client/grpc/connector.js'
import { HoldfastClient } from '../../src/client/holdfast.js'
import { newSessionId, realClock, realRandom } from '../../src/client/real-ports.js'
import type { NodeId } from '../../src/common/base/ids.js'
import { limits } from '../../src/common/base/limits.js'
import type { Connector } from '../../src/common/grpc/connector-port.js'
import { ClientLoad } from '../../src/server/api/client-load.js'
import { TlsFixture } from '../common/security/fixture.js'
import { WAIT } from '../support/wait.js'
import { freeAddress, rejectionOf, waitUntilServing } from './support.js'

const fixture = new TlsFixture()
beforeAll(() => fixture.start(3, { cart: ['read:cart*', 'write:cart*'] }))
afterAll(() => fixture.clear())

/** A round-robin TCP proxy. */
async function proxyTo(backends: readonly string[]) {
  const sockets: net.Socket[] = []
  let next = 0
  const server = net.createServer((socket) => {
    const backend = net.connect(Number(backends[next++ % backends.length]!.split(':')[1]), '127.0.0.1')
    sockets.push(...[socket, backend].map((each) => each.setNoDelay().on('error', () => {})))
    socket.pipe(backend).pipe(socket)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const reset = () => {
    for (const socket of sockets.splice(0)) socket.destroy()
  }
  fixture.onCleanup(async () => {
    reset()
    server.close()
  })
  return { address: `127.0.0.1:${(server.address() as net.AddressInfo).port}`, reset }
}

/** A client whose connections to every other address are refused. */
async function confinedTo(endpoint: string, certName: string) {
  const [dialer, nowhere] = [await fixture.dialer(certName), await freeAddress()]
  const real = new GrpcConnector({ dialer })
  const firewall = (address: string) => (address === endpoint ? address : nowhere)
  const connector: Connector = {
    connect: (address, events) => real.connect(firewall(address), events),
    forward: (gateway, node, events) => real.forward(firewall(gateway), node, events),
  }
  const ports = { connector, limits, clock: realClock, random: realRandom, newSessionId }
  const core = new ClientCore({ ...ports, endpoints: [endpoint], defaultTimeoutMs: 60_000 })
  const nodes = {
    get addresses() {
      return core.addresses.map(firewall)
    },
    isDown: () => false,
  }
  const db = new HoldfastClient(core, 'msgpack', new AuthConnection(dialer, nodes))
  fixture.onCleanup(() => db.close())
  return db
}

async function tunnelToFollower(): Promise<string> {
  const { leader } = (await waitUntilServing(fixture.root, { nodes: 3, ranges: 2 })).ranges[1]!
  return (await proxyTo([fixture.nodes.find(({ id }) => id !== leader)!.client])).address
}

it('a tunnel to a follower serves reads, writes and watches, with the permissions of its user', async () => {
  const db = await confinedTo(await tunnelToFollower(), 'user-cart')
  await db.put('cart 1', 1)
  expect(await db.get('cart 1')).toBe(1)
  const seen: unknown[] = []
  for await (const { key } of db.scan({ prefix: 'cart' })) seen.push(key)
  for await (const { changes } of db.watch({ prefix: 'cart', from: { snapshot: true } })) {
    seen.push(...changes.map(({ key }) => key))
    if (seen.length > 2) break
    if (changes.length > 0) await db.put('cart 2', 2)
  }
  expect(seen).toEqual(['cart 1', 'cart 1', 'cart 2'])
  expect(await db.auth.whoAmI()).toMatchObject({ user: 'cart' })
  for (const call of [() => db.put('other', 1), () => db.get('other'), () => db.cluster.split('cart 5')])
    expect(await rejectionOf(call())).toMatchObject({ code: 'PERMISSION_DENIED' })
})

it('both the gateway and the target charge a forwarded request to its user', async () => {
  const db = await confinedTo(await tunnelToFollower(), 'user-cart')
  const charged = vi.spyOn(ClientLoad.prototype, 'add')
  onTestFinished(() => charged.mockRestore())
  await db.put('cart charged', 'x'.repeat(10_000))
  const users = charged.mock.calls.filter(([, { bytes }]) => bytes > 10_000).map(([{ user }]) => user)
  expect(users.slice(-2)).toEqual(['cart', 'cart'])
})

it('a gateway relays more results than it may buffer', async () => {
  const db = await confinedTo(await tunnelToFollower(), 'user-cart')
  await db.put('cart large', new Uint8Array(1_000_000), { codec: 'bytes' })
  const sizes = await Promise.all(
    Array.from({ length: 40 }, async () => (await db.get<Uint8Array>('cart large'))?.length),
  )
  expect(new Set(sizes)).toEqual(new Set([1_000_000]))
})

it.each([
  ['client', 2, 'UNAUTHENTICATED', /expected a certificate/],
  ['user-root', 9, 'UNAVAILABLE', /cannot forward to node 9: it knows no such node/],
])('%s is not forwarded to node %i', async (certName, node, code, message) => {
  const connector = new GrpcConnector({ dialer: await fixture.dialer(certName) })
  const outcome = await new Promise((resolve) =>
    connector.forward(fixture.endpoints[0]!, node as NodeId, { onOpen: resolve, onClose: resolve, onReplies() {} }),
  )
  expect(outcome).toMatchObject({ code, message: expect.stringMatching(message) })
})

it('a load balancer serves administration, and each write is applied once although it resets connections', async () => {
  const balancer = await proxyTo(fixture.endpoints)
  const db = await confinedTo(balancer.address, 'user-root')
  const { range } = await db.cluster.split('m')
  for (const node of [1, 2, 3]) {
    await vi.waitFor(() => db.cluster.transferLeader({ range, to: node }), WAIT)
    const increments = Array.from({ length: 10 }, () => db.increment('n'))
    setImmediate(balancer.reset)
    await Promise.all(increments)
    await waitUntilServing(db, { nodes: 3, ranges: 3 })
  }
  expect(await db.get('n')).toBe(30)
  expect((await db.cluster.placement()).nodes).toHaveLength(3)
  expect(fixture.logged('audit')).toContainEqual(expect.objectContaining({ user: 'root', action: 'split' }))
})
