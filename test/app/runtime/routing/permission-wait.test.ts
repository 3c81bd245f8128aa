import { Packr } from 'msgpackr'
import { describe, expect, it } from 'vitest'
import { appLimits } from '../../../../src/app/model/entity/limits.js'
import { type Envelope, HOST_PROTOCOL_VERSION } from '../../../../src/app/runtime/base/messages.js'
import type { AppPorts } from '../../../../src/app/runtime/base/ports.js'
import { InboundConnections } from '../../../../src/app/runtime/routing/inbound.js'
import type { LocalHost, Router } from '../../../../src/app/runtime/routing/router.js'
import type { AuditLog } from '../../../../src/common/access/audit.js'
import { Permissions } from '../../../../src/common/access/permissions.js'
import { Principal } from '../../../../src/common/access/principal.js'
import { HoldfastError } from '../../../../src/common/base/errors.js'

/** Connects as another host, and sends two envelopes after the lease on its permissions has run out. */
function lapsedConnection() {
  const packr = new Packr({ useRecords: true })
  const state = { nowMs: 0, granted: ['host:shop'] as string[] | null, isClosed: false, pongs: 0 }
  const handled: string[] = []
  const permissions = () => {
    if (state.granted === null) throw new HoldfastError('UNAVAILABLE', 'the lease has expired')
    return new Permissions(state.granted)
  }
  const audit = { logRejection() {} } as unknown as AuditLog
  const principal = new Principal({ kind: 'user', user: 'shop', permissions }, { from: '' }, audit)
  const clock = { defer: (action: () => void) => action(), monotonicMs: () => state.nowMs }
  const ports = { clock, limits: appLimits, versions: { see: () => handled.push('seen') } } as unknown as AppPorts
  const host = { name: 'host', worker: { forget() {} }, release: () => handled.push('release') } as unknown as LocalHost
  const router = { directory: { app: 'shop' }, onHostSeen() {} } as unknown as Router
  const peer = {
    send(frame: Uint8Array) {
      state.pongs += packr.unpack(frame).filter(([name]: Envelope) => name === 'pong').length
    },
    close() {
      state.isClosed = true
    },
  }
  const connection = new InboundConnections(ports, host, router).accept(peer, principal)
  const send = (...envelopes: unknown[]) => connection.onFrame(packr.pack(envelopes))
  send(['hello', HOST_PROTOCOL_VERSION, 'host', 'peer'])
  state.granted = null
  send(['seen', 1], ['release', 1, 'cart', 0])
  return { state, handled, send }
}

describe('a connection from a host whose permissions could not be read', () => {
  it.each([
    ['answers only pings while that lasts', { nowMs: 2_000 }, [], false],
    ['continues in order once they are confirmed', { granted: ['host:shop'] }, ['seen', 'release'], false],
    ['is closed if they turn out to be revoked', { granted: [] }, [], true],
    ['is closed after three seconds', { nowMs: 3_000 }, [], true],
  ])('%s', (_, change, expected, isClosed) => {
    const { state, handled, send } = lapsedConnection()
    Object.assign(state, change)
    send(['ping'])
    expect(handled).toEqual(expected)
    expect(state).toMatchObject({ isClosed, pongs: isClosed ? 1 : 2 })
  })
})
