/**
 * Loads an example, and records what it exposes. Some examples are programs that start a host and a server, and the
 * repository does not compile the auction site. So each is bundled, with stand-ins for what would start anything.
 */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { rolldown } from 'rolldown'
import type { AppConfig, Exposure } from '../../../src/app/index.js'
import { isRunnable } from '../../../src/app/model/entity/definition.js'
import { isAppConfig } from '../../../src/app/process/define-app.js'
import type { Holdfast } from '../../../src/client/index.js'
import { root } from '../../conventions/project.js'

export interface LoadedApp {
  readonly exposures: readonly Exposure[]
  readonly exported: readonly object[]
  /** All exports, by name. */
  readonly module: Readonly<Record<string, unknown>>
  /** The argument of `defineApp`, or null if the example cannot be deployed. */
  readonly config: AppConfig | null
  readonly authenticate: AppConfig['authenticate']
}

interface Recording {
  readonly exposures: Exposure[]
  authenticate?: AppConfig['authenticate']
}

const STAND_IN = '\0stand-in:'
const REAL = 'real:'

const STAND_INS: Readonly<Record<string, string>> = {
  // The other stand-ins share this module, and the bundle exports it.
  recording: 'export const recording = { exposures: [] }',
  holdfast: `
    export * from '${REAL}holdfast'
    export const connect = async () => globalThis[Symbol.for('holdfast.test.exampleDb')]`,
  'holdfast/app': `
    import * as real from '${REAL}holdfast/app'
    import { recording } from 'recording'
    export * from '${REAL}holdfast/app'
    const recorded = (make) => (...args) => {
      const exposure = make(...args)
      recording.exposures.push(exposure)
      return exposure
    }
    export const expose = recorded(real.expose)
    export const exposeList = recorded(real.exposeList)
    const httpHandler = ({ authenticate }) => Object.assign(recording, { authenticate })
    export const createApp = async () => ({ httpHandler })`,
  express: 'export default () => ({ use() {}, listen() {} })',
  // The test of the template `auction` covers the real library. Here it only has to find no session for a stranger.
  'better-auth/minimal': 'export const betterAuth = () => ({ api: { getSession: async () => null } })',
  'better-auth/adapters': 'export const createAdapterFactory = () => null',
  'better-auth/api': 'export const APIError = Error',
  // A test calls a server action of Next.js inside `run` of this storage, with the headers of its request.
  'next/headers': `
    import { AsyncLocalStorage } from 'node:async_hooks'
    const requests = (globalThis[Symbol.for('holdfast.test.nextRequests')] = new AsyncLocalStorage())
    export const headers = async () => requests.getStore()`,
  'next/navigation': 'export const redirect = () => {}',
}

/** Writes the bundle into `folder`, which must lie in the checkout, so that its imports of packages resolve. */
export async function loadExample(entry: string, { db, folder }: { db: Holdfast; folder: string }): Promise<LoadedApp> {
  const main = `export * as module from '${join(root, entry)}'\nexport { recording } from 'recording'`
  const sources: Readonly<Record<string, string>> = { ...STAND_INS, main }
  const bundle = await rolldown({
    input: 'main',
    platform: 'node',
    tsconfig: false,
    // A server action begins with 'use server', which means nothing here.
    onLog: (level, log, print) => (log.code === 'MODULE_LEVEL_DIRECTIVE' ? undefined : print(level, log)),
    plugins: [
      {
        name: 'stand-ins',
        resolveId(id) {
          if (Object.hasOwn(sources, id)) return STAND_IN + id
          if (id.startsWith('@/')) return join(root, 'examples/auction', `${id.slice('@/'.length)}.ts`)
          return /^[./]/.test(id) ? null : { id: id.replace(REAL, ''), external: true }
        },
        load: (id) => (id.startsWith(STAND_IN) ? sources[id.slice(STAND_IN.length)] : null),
      },
    ],
  })
  const file = join(folder, `${entry.replaceAll('/', '-')}.mjs`)
  await bundle.write({ file })
  await bundle.close()

  Reflect.set(globalThis, Symbol.for('holdfast.test.exampleDb'), db)
  const { module, recording }: { module: Record<string, object>; recording: Recording } = await import(
    pathToFileURL(file).href
  )
  const config = isAppConfig(module.default) ? module.default : null
  return {
    exposures: recording.exposures,
    module,
    exported: Object.values(module).filter(isRunnable),
    config,
    authenticate: config?.authenticate ?? recording.authenticate,
  }
}
