import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { connectionOwner } from '../network/connection-owner.js'
import { HoldingProxy, type LinkState } from '../network/holding-proxy.js'
import { Jitter } from '../network/jitter.js'
import { seeded } from '../runner/random.js'

const FREE: LinkState = { isHeld: false, delayMs: 0 }
const HELD: LinkState = { isHeld: true, delayMs: 0 }

/** A server behind a proxy, and a client connected to it. */
class ProxyFixture {
  readonly links: { in: () => LinkState; out: () => LinkState } = { in: () => FREE, out: () => FREE }
  /** What each end has received. */
  readonly received = { node: '', client: '' }
  readonly ended: string[] = []
  proxy!: HoldingProxy
  client!: Socket
  node!: Socket
  #server!: Server
  readonly #sockets: Socket[] = []

  async open(): Promise<void> {
    this.#server = createServer().listen(0, '127.0.0.1')
    await once(this.#server, 'listening')
    this.proxy = await HoldingProxy.start({
      target: `127.0.0.1:${(this.#server.address() as { port: number }).port}`,
      callerOf: async () => 2,
      linkState: (caller, direction) => {
        expect(caller).toBe(2)
        return () => this.links[direction]()
      },
    })
    Object.assign(this, await this.openConnection())
    for (const end of ['client', 'node'] as const) {
      this[end].setEncoding('utf8').on('data', (text: string) => {
        this.received[end] += text
      })
      this[end].on('end', () => this.ended.push(end))
      this[end].on('error', () => {})
    }
  }

  /** Both ends of another connection through the proxy. */
  async openConnection(): Promise<{ client: Socket; node: Socket }> {
    const accepted = once(this.#server, 'connection') as Promise<[Socket]>
    const client = connect({ host: '127.0.0.1', port: Number(this.proxy.address.split(':')[1]) })
    const [node] = await accepted
    this.#sockets.push(client, node)
    return { client, node }
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy()
    await this.proxy.close()
    this.#server.close()
  }
}

/** Polls until `condition` holds or the test times out. */
async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setImmediate(resolve))
}

let fixture: ProxyFixture
beforeEach(async () => {
  fixture = new ProxyFixture()
  await fixture.open()
})
afterEach(() => fixture.close())

describe('a proxy that holds data back', () => {
  it('forwards data in both directions on a healthy link', async () => {
    fixture.client.write('to the node')
    await until(() => fixture.received.node === 'to the node')
    fixture.node.write('and back')
    await until(() => fixture.received.client === 'and back')
  })

  it('blocks one direction only, closes nothing, and delivers everything in the end', async () => {
    fixture.links.in = () => HELD
    fixture.client.write('one ')
    fixture.client.write('two')
    // Data sent later in the other direction has arrived, so the rest is really held back.
    fixture.node.write('reply')
    await until(() => fixture.received.client === 'reply')
    expect(fixture.received.node).toBe('')
    expect(fixture.ended).toEqual([])
    fixture.links.in = () => FREE
    fixture.proxy.flush()
    await until(() => fixture.received.node === 'one two')
  })

  it('does not report the end of a connection before the data sent earlier', async () => {
    fixture.links.in = () => HELD
    fixture.client.end('last words')
    fixture.node.write('still here')
    await until(() => fixture.received.client === 'still here')
    expect(fixture.ended).not.toContain('node')
    fixture.links.in = () => FREE
    fixture.proxy.flush()
    await until(() => fixture.ended.includes('node'))
    expect(fixture.received.node).toBe('last words')
  })

  it('does not report the end of one side to the other while that is blocked', async () => {
    fixture.links.out = () => HELD
    fixture.node.destroy()
    fixture.client.write('into the void')
    const other = connect({ host: '127.0.0.1', port: Number(fixture.proxy.address.split(':')[1]) })
    await once(other, 'connect')
    other.destroy()
    expect(fixture.ended).toEqual([])
    fixture.links.out = () => FREE
    fixture.proxy.flush()
    await until(() => fixture.ended.includes('client'))
  })

  it('preserves order even if chunks have different delays', async () => {
    const random = seeded(1)
    fixture.links.in = () => ({ isHeld: false, delayMs: random() * 20 })
    let sent = ''
    for (let chunk = 0; chunk < 50; chunk++) {
      sent += `${chunk},`
      fixture.client.write(`${chunk},`)
      await new Promise((resolve) => setImmediate(resolve))
    }
    await until(() => fixture.received.node.length === sent.length)
    expect(fixture.received.node).toBe(sent)
  })

  it('lets later data on another connection overtake', async () => {
    let lookups = 0
    fixture.links.in = () => {
      lookups++
      return { isHeld: false, delayMs: 60_000 }
    }
    fixture.client.write('sent first')
    await until(() => lookups > 0)
    fixture.links.in = () => FREE
    const other = await fixture.openConnection()
    let received = ''
    other.node.setEncoding('utf8').on('data', (text: string) => {
      received += text
    })
    other.client.write('sent last')
    await until(() => received === 'sent last')
    expect(fixture.received.node).toBe('')
  })

  it('stops reading when it holds back too much, and loses nothing', async () => {
    fixture.links.in = () => HELD
    const size = 16 * 1024 * 1024
    const flushed = new Promise((resolve) => fixture.client.write('x'.repeat(size), resolve))
    fixture.node.write('reply')
    await until(() => fixture.received.client === 'reply')
    expect(fixture.client.writableLength).toBeGreaterThan(0)
    fixture.links.in = () => FREE
    fixture.proxy.flush()
    await flushed
    await until(() => fixture.received.node.length === size)
  })
})

describe('the delay of a connection', () => {
  it('stays the same for some time and then changes, independently of other connections', () => {
    let nowMs = 0
    const random = seeded(1)
    const [one, other] = [new Jitter(random, () => nowMs), new Jitter(random, () => nowMs)]
    const changes: number[] = []
    const isAhead = new Set<boolean>()
    for (let last = one.fraction; nowMs < 10_000; nowMs++) {
      const { fraction } = one
      expect(fraction >= 0 && fraction < 1).toBe(true)
      if (fraction !== last) changes.push(nowMs)
      last = fraction
      isAhead.add(fraction < other.fraction)
    }
    const intervals = changes.slice(1).map((index, nth) => index - changes[nth]!)
    expect(Math.min(...intervals)).toBeGreaterThanOrEqual(50)
    expect(Math.max(...intervals)).toBeLessThanOrEqual(401)
    expect([...isAhead].sort()).toEqual([false, true])
  })
})

describe.skipIf(process.platform !== 'linux')('the process that opened a connection', () => {
  it('is found by the ports of both ends', async () => {
    const ports = { from: fixture.client.localPort!, to: fixture.client.remotePort! }
    expect(await connectionOwner(ports, [process.ppid, process.pid])).toBe(process.pid)
    expect(await connectionOwner(ports, [process.ppid])).toBe(null)
    expect(await connectionOwner({ from: 1, to: ports.to }, [process.pid])).toBe(null)
  })
})
