// All guests count as one caller, so two of them who send the same key would get one outcome.
import { describe, expect, it } from 'vitest'
import { createHandler } from '../../../../src/app/http/handler.js'
import { FORMAT_OF_0_9 } from '../../../../src/common/base/library.js'
import { setAppFormat } from '../../runtime/entities/fixtures.js'
import { post } from '../fixtures.js'
import { type SocketWorld, withSockets } from '../socket/fixtures.js'

const SHORT = 'x'.repeat(19)
const LONG_ENOUGH = 'x'.repeat(20)
const REFUSAL = 'at least 20 random characters'

type Send = (world: SocketWorld, key: string, headers?: Record<string, string>) => Promise<string>

function overHttp(method: string, path: string, body: unknown): Send {
  return async (world, key, headers) => {
    const init = { ...post(body, { 'idempotency-key': key, ...headers }), method }
    const response = await createHandler(world.server).fetch(new Request(`http://localhost/${path}`, init))
    return response.ok ? 'ok' : response.text()
  }
}

function overSocket(fields: object): Send {
  return async (world, key) => {
    const socket = world.openSocket()
    await world.sleep(100)
    socket.send(`1 ${JSON.stringify({ n: 1, ...fields, key: `${key}@${world.fixture.app.nowMs()}` })}\n`)
    await world.sleep(1_000)
    const answers = socket.down.frames.join()
    return answers.includes('"reply"') ? 'ok' : answers
  }
}

const COMMAND = overHttp('POST', 'board/a/add', [1])
const TAB = { type: 'tab', id: 'open' }

it.each<[string, Send]>([
  ['a command over HTTP', COMMAND],
  ['a start over HTTP', overHttp('POST', '-/runs/tab', 1)],
  ['a start with an id over HTTP', overHttp('PUT', '-/runs/tab/new', 1)],
  ['a signal over HTTP', overHttp('POST', '-/runs/tab/open/signals/tip', 1)],
  ['an update over HTTP', overHttp('POST', '-/runs/tab/open/updates/add', 1)],
  ['a command over a socket', overSocket({ op: 'call', type: 'board', id: 'a', name: 'add', body: [1] })],
  ['a start over a socket', overSocket({ op: 'start', type: 'tab', body: 1 })],
  ['a signal over a socket', overSocket({ op: 'signal', ...TAB, name: 'tip', body: 1 })],
  ['an update over a socket', overSocket({ op: 'update', ...TAB, name: 'add', body: 1 })],
])("a guest's key for %s needs 20 characters", (_, send) =>
  withSockets({}, async (world) => {
    expect(await overHttp('PUT', '-/runs/tab/open', 1)(world, crypto.randomUUID())).toBe('ok')
    expect(await send(world, SHORT)).toContain(REFUSAL)
    expect(await send(world, LONG_ENOUGH)).toBe('ok')
  }),
)

describe('a short key is accepted', () => {
  it('from a named caller', () =>
    withSockets({}, async (world) => {
      expect(await COMMAND(world, 'request-1', { authorization: 'Bearer ann' })).toBe('ok')
    }))

  it('from a guest until the upgrade is finalized', () =>
    withSockets({}, async (world) => {
      const { cluster, hosts } = world.fixture
      await setAppFormat(cluster, FORMAT_OF_0_9 - 1)
      await hosts[0]!.restart()
      await world.deploy()
      expect(await COMMAND(world, 'request-1')).toBe('ok')
      await setAppFormat(cluster, FORMAT_OF_0_9)
      await world.sleep(10_000)
      expect(await COMMAND(world, 'request-2')).toContain(REFUSAL)
    }))
})
