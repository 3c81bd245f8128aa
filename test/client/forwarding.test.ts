import { expect, it, vi } from 'vitest'
import { ForwardingConnector } from '../../src/client/routing/forwarding-connector.js'
import type { ConnectionEvents } from '../../src/common/grpc/connector-port.js'
import type { Reply, Request, ServerHello } from '../../src/common/protocol/requests.js'
import { FakeClock } from './fake-clock.js'

const helloOf = (node: number) => ({ cluster: 'c', node }) as ServerHello
const REFUSED = new Error('refused')
const pathWith = (events: ConnectionEvents) => ({ ...events, send: vi.fn(), cancel: vi.fn(), close: vi.fn() })
type Path = ReturnType<typeof pathWith>

/** A client that has reached node 1 at `gateway`, and is dialling node 2. The lists hold its attempts, latest first. */
function dialling({ gateways = ['gateway'], isPartitioned = (): boolean => false } = {}) {
  const [clock, direct, forwarded] = [new FakeClock(), [] as Path[], [] as Path[]]
  const dial = (paths: Path[], events: ConnectionEvents) => {
    paths.unshift(pathWith(events))
    return paths[0]!
  }
  const connector = new ForwardingConnector({
    clock,
    connector: { connect: (_, events) => dial(direct, events), forward: (_, __, events) => dial(forwarded, events) },
    targetAt: (address) => (address === 'node 2' ? helloOf(2) : null),
    isPartitioned,
    gateways: () => gateways,
  })
  const events = { onOpen: vi.fn(), onReplies: vi.fn(), onClose: vi.fn() }
  for (const gateway of gateways) {
    connector.connect(gateway, { ...events, onOpen() {} })
    direct.pop()!.onOpen(helloOf(1))
  }
  const connect = () => connector.connect('node 2', events)
  return { clock, direct, forwarded, events, connect, connection: connect() }
}

it('forwards while an address drops packets, and switches without losing a reply once it answers', () => {
  const { clock, direct, forwarded, events, connection } = dialling()
  clock.advance(200)
  forwarded[0]!.onOpen(helloOf(2))
  direct[0]!.onClose(new Error('timed out'))
  clock.advance(30_000)
  connection.send([{ id: 1 } as Request])
  direct[0]!.onOpen(helloOf(2))
  connection.send([{ id: 2 } as Request])
  expect(forwarded[0]!.send).toHaveBeenCalledExactlyOnceWith([{ id: 1 }])
  expect(direct[0]!.send).toHaveBeenCalledExactlyOnceWith([{ id: 2 }])
  expect(forwarded[0]!.close).not.toHaveBeenCalled()
  forwarded[0]!.onReplies([{ id: 1 } as Reply])
  expect(forwarded[0]!.close).toHaveBeenCalled()
  expect([events.onOpen, events.onReplies, events.onClose].map(({ mock }) => mock.calls.length)).toEqual([1, 1, 0])
})

it('never accepts another node on either path', () => {
  const { direct, forwarded, events } = dialling()
  direct[0]!.onOpen(helloOf(3))
  forwarded[0]!.onOpen(helloOf(1))
  expect(events.onOpen).not.toHaveBeenCalled()
  expect(events.onClose).toHaveBeenCalledOnce()
})

it('asks a gateway once a second for a node that is down, and not at all if the node has answered directly', () => {
  const { clock, direct, forwarded, events, connect } = dialling()
  direct[0]!.onClose(REFUSED)
  forwarded[0]!.onClose(new Error('cannot forward'))
  expect(events.onClose).toHaveBeenCalledExactlyOnceWith(REFUSED)
  connect()
  direct[0]!.onClose(REFUSED)
  connect()
  direct[0]!.onOpen(helloOf(2))
  clock.advance(5_000)
  connect()
  direct[0]!.onClose(REFUSED)
  expect([forwarded.length, clock.timers]).toEqual([1, 0])
})

it('keeps the first of two gateways that reaches the node', () => {
  const { direct, forwarded, connection } = dialling({ gateways: ['near', 'far'] })
  direct[0]!.onClose(REFUSED)
  forwarded[0]!.onOpen(helloOf(2))
  connection.send([{ id: 1 } as Request])
  expect(forwarded[0]!.send).toHaveBeenCalledOnce()
  expect(forwarded[1]!.close).toHaveBeenCalledOnce()
})

it('ends a forwarded connection if its address comes back with another node', () => {
  const { clock, direct, forwarded, events, connect } = dialling({ isPartitioned: () => true })
  direct[0]!.onOpen(helloOf(2))
  connect()
  clock.advance(200)
  forwarded[0]!.onOpen(helloOf(2))
  direct[0]!.onOpen(helloOf(3))
  expect(events.onClose).toHaveBeenCalledExactlyOnceWith(expect.objectContaining({ code: 'UNAVAILABLE' }))
})
