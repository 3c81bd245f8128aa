/** Who sees the history of an app, which the console has read with its own permissions. */

import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { serveConsole } from '../../../cli/admin/apps.js'
import type { App } from '../../../src/app/index.js'
import type { Holdfast } from '../../../src/client/index.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import { heartbeatWrites } from '../../../src/platform/deploy/runner-registry.js'
import { Box, TlsFixture } from '../../common/security/fixture.js'
import { WAIT } from '../../support/wait.js'

const fixture = new TlsFixture()
let host: App

beforeAll(async () => {
  const users = {
    ann: ['monitor', 'inspect:app/*'],
    bob: ['monitor', 'inspect:app/box', 'inspect:other/*'],
    nobody: [],
  }
  await fixture.start(1, users)
  host = await fixture.open(await fixture.as('host-app'), { modules: [Box] })
})
afterAll(() => fixture.clear())

/** Returns a function that reads the text of a page as some user. */
async function startConsoleAs(db: Holdfast) {
  const served = await serveConsole(db, '127.0.0.1:0', { tls: null, connect: (login) => fixture.as('client', login) })
  onTestFinished(() => served.close())
  const tokens = new Map<string, string>()
  for (const user of ['ann', 'bob']) tokens.set(user, (await (await fixture.as(`user-${user}`)).auth.login()).token)
  return async (user: string, path: string) => {
    const response = await fetch(served.url + path, { headers: { authorization: `Bearer ${tokens.get(user)}` } })
    return (await response.text()).replaceAll(/(<[^>]*>|\s)+/g, ' ')
  }
}

type Reader = Awaited<ReturnType<typeof startConsoleAs>>

async function callUntilShown(read: Reader): Promise<void> {
  await vi.waitFor(
    async () => {
      await host.entity(Box, 'a').add()
      expect(await read('ann', '/apps/app')).toContain('box / add command')
    },
    { ...WAIT, interval: 500 },
  )
}

it('a user who may inspect only one type of an app sees none of its traffic', async () => {
  const read = await startConsoleAs(fixture.root)
  await callUntilShown(read)
  expect(await read('ann', '/')).toMatch(/app active [\d.]+\/(s|min)/)
  expect(await read('bob', '/')).toContain('app active – – –')
  expect(await read('bob', '/apps/app')).not.toContain('box / add')
})

it('a console without permissions reads a self-managed host as the user who is looking', async () => {
  const read = await startConsoleAs(await fixture.as('user-nobody'))
  await callUntilShown(read)
  expect(await read('ann', '/apps/app')).toContain('per second, commands and views')
})

it('the visitors that a runner has turned away are shown, and are not in the row that other apps may read', async () => {
  const { root } = fixture
  const read = await startConsoleAs(root)
  await callUntilShown(read)
  const registration = { apps: null, memoryMb: 1, publicKey: null, libraryVersion: '0.7', appFormat: 8 }
  const heartbeat = { processes: [], isDraining: false, joinedAt: Date.now() }
  const unserved = [{ app: 'app', failed: 17, refused: 4 }]
  const writes = heartbeatWrites({ app: null, name: 'r' }, { ...heartbeat, unserved })
  const readAfterHeartbeat = async () => {
    await root.batch([{ put: deployKeys.runner('r'), value: registration }, ...writes], { codec: 'msgpack' })
    return read('ann', '/apps/app')
  }
  await expect
    .poll(readAfterHeartbeat, { ...WAIT, interval: 500 })
    .toMatch(/Visitors without a host runner \S+ 0 4 17 100%/)
  expect(await root.get(deployKeys.runnerHeartbeat('r'))).toMatchObject({ unserved: [{ failed: 0, refused: 0 }] })
})
