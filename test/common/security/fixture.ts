import { readFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { vi } from 'vitest'
import { z } from 'zod'
import { issueCertificates } from '../../../cli/admin/cert-folder.js'
import { expose } from '../../../src/app/http/expose.js'
import { RUN_PERMISSIONS, type RunOperation } from '../../../src/app/http/rules.js'
import {
  type CreateAppOptions,
  createApp,
  entity,
  graph,
  NonRetryableError,
  task,
  workflow,
} from '../../../src/app/index.js'
import { dialerOptionsFor } from '../../../src/client/credentials.js'
import { type ConnectOptions, connect, type Holdfast, initCluster } from '../../../src/client/index.js'
import { Dialer } from '../../../src/common/grpc/dialer.js'
import { CliHarness } from '../../cli/harness.js'
import { RecordingLogger, ServerFixture, waitUntilServing } from '../../server/support.js'
import { WAIT } from '../../support/wait.js'

export const PASSWORD = 'a secret that is long enough'
export const DEADLINE_MS = 120_000

export const boxWith = (indexes: Record<string, { on: ['n'] }>) =>
  entity(
    'box',
    { initialState: () => ({ n: 0 }), indexes, events: { added: (state) => void state.n++ } },
    {
      createdBy: 'any',
      commands: {
        add(ctx) {
          ctx.emit('added')
          return [ctx.state.n, ctx.caller]
        },
      },
      views: { n: (state) => state.n },
    },
  )
export const Box = boxWith({})
export const fails = task('fails', () => {
  throw new NonRetryableError('as it should')
})
export const waiting = graph('waiting', (w, isStuck: boolean) => (isStuck ? w.run(fails) : w.waitForSignal('go')))

/** A gateway takes only the name and the schemas from a definition. This one has every part that can be exposed. */
const exposable = workflow(
  'waiting',
  { input: z.boolean().optional(), signals: { go: z.unknown() }, updates: { go: {} } },
  async () => {},
)

const EXPOSED = [
  expose(Box, { commands: ['add'], views: ['n'], authorize: 'everybody' }),
  expose(exposable, {
    operations: Object.keys(RUN_PERMISSIONS) as RunOperation[],
    signals: ['go'],
    updates: ['go'],
    published: ['go'],
    sharedWith: 'everybody',
    authorizeId: () => true,
    authorize: 'everybody',
  }),
]

type PermissionsByUser = Readonly<Record<string, readonly string[]>>

/** A cluster with TLS in this process. */
export class TlsFixture extends ServerFixture {
  root!: Holdfast
  readonly hostLines = new RecordingLogger()
  #certs = ''

  /**
   * Starts the cluster. Each user gets a certificate and a role of the same name. The user `app` may host the app
   * `app`.
   */
  async start(count: number, users: PermissionsByUser): Promise<void> {
    await this.certify(users)
    while (this.nodes.length < count) await this.node()
    for (const node of this.nodes) node.join = this.nodes.map(({ peer }) => peer)
    await Promise.all(this.nodes.map((node) => node.start({ certs: this.certs('node-all'), http: '127.0.0.1:0' })))
    await initCluster(this.endpoints, { certs: this.certs('user-root') })
    await this.makeUsers(users)
  }

  async certify(users: PermissionsByUser): Promise<void> {
    this.#certs = join(await this.folder(), 'certs')
    const hosts = ['127.0.0.1']
    const servers = [
      { kind: 'node', name: 'all', hosts },
      { kind: 'host', name: 'app', hosts },
    ] as const
    const subjects = [...servers, ...Object.keys(users).map((name) => ({ kind: 'user', name, hosts: [] }) as const)]
    await issueCertificates(this.#certs, { subjects, days: 1 })
  }

  async makeUsers(users: PermissionsByUser): Promise<void> {
    this.root = await this.as('user-root')
    await waitUntilServing(this.root, { nodes: this.nodes.length, ranges: 2 })
    const roles = Object.entries({ ...users, app: ['host:app'] }).map(([name, permissions]) => ({ name, permissions }))
    const all = roles.map(({ name }) => ({ name, roles: [name], hash: null, stamp: name }))
    await this.root.auth.load(Buffer.from(JSON.stringify({ users: all, roles })))
  }

  get endpoints(): string[] {
    return this.nodes.map(({ client }) => client)
  }

  certs(certName = ''): string {
    return join(this.#certs, certName)
  }

  async as(certName: string, options: ConnectOptions = {}): Promise<Holdfast> {
    const db = await connect({
      endpoints: this.endpoints,
      certs: this.certs(certName),
      timeout: DEADLINE_MS,
      ...options,
    })
    this.onCleanup(() => db.close())
    return db
  }

  async dialer(certName: string, options: ConnectOptions = {}): Promise<Dialer> {
    return new Dialer({
      ...(await dialerOptionsFor({ certs: this.certs(certName), ...options })),
      expectedHolders: ['node', 'host'],
    })
  }

  async open(db: Holdfast, options: Partial<CreateAppOptions> = {}) {
    const app = await createApp(db, {
      name: 'app',
      replaceHost: false,
      logger: this.hostLines,
      timeout: 60_000,
      watchdogTimeout: 0,
      ...(options.http !== undefined && { expose: EXPOSED }),
      ...options,
    })
    this.onCleanup(() => app.close())
    return app
  }

  cli(certName: string, line: string, input: string | readonly Uint8Array[] = '') {
    const harness = new CliHarness(connect)
    harness.env = { HOLDFAST_ENDPOINTS: this.endpoints.join(), HOLDFAST_CERTS: this.certs(certName) }
    return harness.run([...line.split(' '), '--timeout', '60000'], input)
  }

  /** Reads a certificate directory as options for node:tls. */
  files(certName: string) {
    const read = (name: string) => readFileSync(join(this.certs(certName), name))
    return { ca: read('ca.crt'), ...(certName !== 'client' && { cert: read('tls.crt'), key: read('tls.key') }) }
  }

  /** Makes an HTTPS request, retrying while the server cannot refresh its permissions in time. */
  https(certName: string, url: string, options: { method?: string; headers?: Record<string, string> } = {}) {
    return vi.waitUntil(async () => {
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        request(url, { ...this.files(certName), ...options, agent: false }, resolve)
          .on('error', reject)
          .end()
      })
      const answer = { status: response.statusCode, location: response.headers.location, body: await text(response) }
      return answer.status === 503 ? null : answer
    }, WAIT)
  }

  logged(message: 'audit' | 'access denied'): Record<string, unknown>[] {
    const all = [...this.nodes.map(({ lines }) => lines), this.hostLines].flatMap(({ records }) => records)
    return all.filter((line) => line.message === message).map(({ fields }) => fields as Record<string, unknown>)
  }
}
