import { Packr } from 'msgpackr'
import { describe, expect, it } from 'vitest'
import { appLimits } from '../../../../src/app/model/entity/limits.js'
import { type HostRow, keys, registryChange } from '../../../../src/app/model/entity/rows.js'
import { DONE, type Envelope, HOST_PROTOCOL_VERSION } from '../../../../src/app/runtime/base/messages.js'
import type { AppPorts } from '../../../../src/app/runtime/base/ports.js'
import { InboundConnections } from '../../../../src/app/runtime/routing/inbound.js'
import type { LocalHost, Router } from '../../../../src/app/runtime/routing/router.js'
import { errorOf, type Fixture, List, scenario } from '../entities/fixtures.js'

const OLDER = HOST_PROTOCOL_VERSION - 1
const NEWER = HOST_PROTOCOL_VERSION + 1
const UPGRADE_HOSTS = "stop all of the app's older hosts"
const UPGRADE_CALLER = 'upgrade this process'
const RESUME = { op: 'resume', type: 'list', id: 'a' }

/** Sends one frame to a host that serves every valid request at once. */
function exchange(...envelopes: unknown[]) {
  const packr = new Packr({ useRecords: true })
  const received: Envelope[] = []
  let isClosed = false
  const clock = { defer: (action: () => void) => action(), monotonicMs: () => 0 }
  const ports = { clock, limits: appLimits, versions: { seen: 0 }, logger: { log() {} } } as unknown as AppPorts
  const router = { receive: (_request, _version, respond) => respond(DONE) } as Router
  const host = { name: 'host', worker: { forget(_owner) {} } } as LocalHost
  const connection = new InboundConnections(ports, host, router).accept({
    send: (frame) => void received.push(...packr.unpack(frame)),
    close() {
      isClosed = true
    },
  })
  connection.onFrame(packr.pack(envelopes))
  return { isClosed, received }
}

const refusal = (code: string, text: string) => ({ type: 'failure', code, message: expect.stringContaining(text) })

describe('a connection to a host', () => {
  it.each([
    ['an older caller', OLDER, null, refusal('FAILED_PRECONDITION', UPGRADE_CALLER)],
    ['a newer caller', NEWER, null, refusal('FAILED_PRECONDITION', UPGRADE_HOSTS)],
    ['an older host', OLDER, 'peer', refusal('UNAVAILABLE', UPGRADE_CALLER)],
  ])('answers every request of %s with what to upgrade', (_, protocol, from, reply) => {
    const requests = [
      ['request', 1, RESUME, 1],
      ['request', 2, { op: 'unknown' }, 1],
      ['worker', 3, { op: 'wake', name: 'job' }],
      ['release', 4, 'list', 0],
    ]
    expect(exchange(['hello', protocol, 'host', from], ...requests)).toEqual({
      isClosed: false,
      received: [['pong'], ...requests.map(([, id]) => ['reply', id, reply])],
    })
  })

  it.each([
    ['an unknown operation', ['request', 2, { ...RESUME, op: 'unknown' }, 1]],
    ['an unknown field', ['request', 2, { ...RESUME, unknown: true }, 1]],
    ['a field of the wrong type', ['request', 2, { ...RESUME, id: 1 }, 1]],
    ['an unknown operation of the worker', ['worker', 2, { op: 'unknown' }]],
    ['no shard to release', ['release', 2, 'list']],
  ])('refuses a request with %s, and serves the rest of its frame', (_, invalid) => {
    const hello = ['hello', HOST_PROTOCOL_VERSION, 'host', null]
    expect(exchange(hello, ['request', 1, RESUME, 1], invalid, ['request', 3, RESUME, 1])).toEqual({
      isClosed: false,
      received: [
        ['pong'],
        ['reply', 1, DONE],
        ['reply', 2, refusal('INVALID_ARGUMENT', 'malformed')],
        ['reply', 3, DONE],
      ],
    })
  })

  it('is closed by a request that has no id to answer', () => {
    expect(exchange(['hello', HOST_PROTOCOL_VERSION, 'host', null], ['request', 'a', RESUME, 1]).isClosed).toBe(true)
  })
})

const HEARTBEAT = { shards: 0, activations: 0, tasks: {}, queued: {} }

/** Replaces the fixture's host with the registration of one that speaks other versions. */
async function registerOtherHost({ cluster: { db }, hosts: [host] }: Fixture, protocols: number[]) {
  const row = await db.get<HostRow>(keys.hosts('test', host!.host!))
  await host!.close()
  await db.batch([
    { put: keys.hosts('test', 'other'), value: { ...row, protocols } },
    { put: keys.heartbeat('test', 'other'), value: HEARTBEAT },
    registryChange('test'),
  ])
}

describe('a host of a later protocol', () => {
  const protocols = [NEWER]
  const advice = UPGRADE_CALLER

  it('is named in the error of a call', () =>
    scenario({}, async (fixture) => {
      await registerOtherHost(fixture, protocols)
      const error = await errorOf(fixture.app.entity(List, 'a').stateAt())
      expect(error).toMatch(new RegExp(`host other speaks version .*${advice}`))
    }))

  it('keeps a host of this release from starting', () =>
    scenario({}, async (fixture) => {
      const { cluster } = fixture
      await registerOtherHost(fixture, protocols)
      const error = errorOf(cluster.host({ name: 'test', modules: [List] }))
      await cluster.clock.sleep('1s')
      await cluster.db.put(keys.heartbeat('test', 'other'), HEARTBEAT)
      expect(await error).toMatch(new RegExp(`^FAILED_PRECONDITION: .*${advice}`))
    }))

  it('can be replaced after it was killed', () =>
    scenario({}, async (fixture) => {
      await registerOtherHost(fixture, protocols)
      await fixture.cluster.host({ name: 'test', modules: [List] })
      expect(await fixture.app.entity(List, 'a').stateAt()).toMatchObject({ revision: 0 })
    }))
})
