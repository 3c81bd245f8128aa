// A field that is added to an index for the app's own use must not reach browsers through the index's list.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createHandler } from '../../../../src/app/http/handler.js'
import { impliedFieldsOf } from '../../../../src/app/http/lists/fields.js'
import { entity, exposeList } from '../../../../src/app/index.js'
import { readRegistry } from '../../../../src/app/runtime/routing/registry.js'
import type { Client } from '../../../../src/browser/index.js'
import { FORMAT_OF_0_9 } from '../../../../src/common/base/library.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { SETTINGS } from '../../../sim/serverless/model.js'
import { withRunner } from '../../../sim/serverless/platform.js'
import { scenario, setAppFormat } from '../../runtime/entities/fixtures.js'
import { openApp, STREAM } from '../fixtures.js'
import { SocketWorld } from '../socket/fixtures.js'

type Field = 'team' | 'name' | 'email'

interface Index {
  readonly on: readonly Field[]
  readonly include?: readonly Field[]
}

const FIRST: Index = { on: ['team'], include: ['name'] }
const WITH_EMAIL: Index = { on: ['team'], include: ['name', 'email'] }
const ADVICE = "pass fields: ['team', 'email', 'name'] to exposeList"

function releaseOf(byTeam: Index, fields?: readonly Field[], version = 1) {
  const User = entity(
    'user',
    {
      shards: 1,
      version,
      initialState: () => ({ team: 'a', name: 'Ann', email: 'secret' }),
      events: {},
      indexes: { byTeam },
    },
    { createdBy: ['join'], commands: { join() {} } },
  )
  const list = exposeList(User, 'byTeam', { prefix: [], authorize: 'everybody', ...(fields && { fields }) })
  return { modules: [User], expose: [list] }
}

class Site extends SocketWorld {
  async release({ modules, expose }: ReturnType<typeof releaseOf>): Promise<void> {
    await this.fixture.hosts[0]!.restart({ modules })
    await this.sleep(5_000)
    await this.deploy({ expose })
  }

  async get(headers = {}): Promise<string> {
    const request = new Request('http://localhost/-/lists/user/byTeam', { headers })
    const response = await createHandler(this.server).fetch(request)
    let text = ''
    for await (const chunk of response.body!) {
      text += Buffer.from(chunk)
      if (text.includes('data: ')) break
    }
    return text
  }

  get lists() {
    return (this.connect() as unknown as Client).lists('user')
  }
}

function withSite(body: (site: Site) => Promise<void>): Promise<void> {
  const { modules, expose } = releaseOf(FIRST)
  return scenario({ modules }, async (fixture) => {
    const site = new Site(fixture, { expose })
    await fixture.app.entity('user', 'ann').join!()
    await site.startServer()
    await body(site)
    await site.close()
  })
}

const READS: Record<string, (site: Site) => Promise<unknown>> = {
  'a query over HTTP': (site) => site.get(),
  'an event stream': (site) => site.get(STREAM),
  'a query over a socket': (site) => site.lists.query('byTeam').catch(({ code }) => code),
  'a watch': (site) =>
    new Promise((resolve) => site.lists.watch('byTeam', resolve, { onError: ({ code }) => resolve(code) })),
}

it.each(Object.entries(READS))('%s shows an added field only once the list names it', (_, read) =>
  withSite(async (site) => {
    await site.release(releaseOf(WITH_EMAIL))
    expect(JSON.stringify(await read(site))).toContain('COMMAND_FAILED')
    expect(site.logs.join()).toContain(ADVICE)
    await site.release(releaseOf(WITH_EMAIL, ['team', 'name', 'email']))
    expect(JSON.stringify(await read(site))).toContain('secret')
  }),
)

describe('a list without fields', () => {
  it.each<[string, Index[], string]>([
    ['refuses a new field in on', [{ on: ['team', 'email'], include: ['name'] }], 'COMMAND_FAILED'],
    ['still refuses a field after further deploys', [WITH_EMAIL, { on: ['email'] }, WITH_EMAIL], 'COMMAND_FAILED'],
    ['works again after a rollback', [WITH_EMAIL, FIRST], 'Ann'],
    ['works if a field moves', [{ on: ['name', 'team'] }], 'Ann'],
    ['works if a field is removed, and comes back', [{ on: ['team'] }, FIRST], 'Ann'],
  ])('%s', (_, indexes, expected) =>
    withSite(async (site) => {
      for (const index of indexes) await site.release(releaseOf(index))
      expect(await site.get()).toContain(expected)
    }),
  )

  it('keeps the fields that it has when the upgrade is finalized', () => {
    const { modules, expose } = releaseOf(WITH_EMAIL)
    return scenario({ modules: [] }, async (fixture) => {
      const site = new Site(fixture, { expose })
      await setAppFormat(fixture.cluster, FORMAT_OF_0_9 - 1)
      await site.startServer()
      await site.release(releaseOf(FIRST))
      await site.serverApp.entity('user', 'ann').join!()
      await site.release({ modules, expose })
      expect(await site.get()).toContain('secret')
      await setAppFormat(fixture.cluster, FORMAT_OF_0_9)
      await site.sleep(10_000)
      expect(await site.get()).toContain('secret')
      await site.close()
    })
  })
})

it.each<[readonly Field[], string]>([
  [['team'], 'would show clients the field name'],
  [['team', 'name', 'email'], 'names the field email, which the index byTeam does not have'],
])('exposeList refuses the fields %j for an index with others', (fields, message) => {
  expect(() => releaseOf(FIRST, fields)).toThrow(message)
})

it('a deploy is refused before it has raised a version, and passes once the list names its fields', () =>
  withRunner(async (platform) => {
    const deploy = ({ modules, expose }: ReturnType<typeof releaseOf>) =>
      platform.deploy(
        { settings: SETTINGS, load: () => modules, lists: impliedFieldsOf(expose) },
        { raiseVersion: true },
      )
    await deploy(releaseOf(FIRST))
    await (await platform.addCaller()).entity('user', 'ann').join!()
    const refusal = await deploy(releaseOf(WITH_EMAIL, undefined, 2)).catch(String)
    expect(refusal).toContain('was not activated')
    expect(refusal).toContain(ADVICE)
    await deploy(releaseOf({ on: ['name', 'team'] }))
    await deploy(releaseOf(WITH_EMAIL, ['team', 'name', 'email'], 2))
  }))

describe('a server whose list would show an added field', () => {
  let cluster: LocalCluster
  beforeAll(async () => {
    cluster = await startLocalCluster({ nodes: 1 })
    await (await openApp(cluster, { modules: releaseOf(FIRST).modules })).close()
  })
  afterAll(() => cluster.stop())

  it('does not start as a gateway, and lets the earlier version return', async () => {
    await expect(openApp(cluster, { ...releaseOf(WITH_EMAIL, undefined, 2), http: '127.0.0.1:0' })).rejects.toThrow(
      ADVICE,
    )
    expect((await readRegistry(cluster.db, 'shop')).entityTypes.get('user')).toMatchObject({ schemaVersion: 1 })
  })

  it('gets no handler', async () => {
    await using app = await openApp(cluster, {})
    expect(() => app.httpHandler({ expose: releaseOf(WITH_EMAIL).expose })).toThrow(ADVICE)
  })
})
