/** The serverless half of `holdfast dev`: a runner, and an app that is deployed whenever it is saved. */

import { existsSync, readFileSync } from 'node:fs'
import { basename, dirname, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { createApp } from '../../src/app/index.js'
import { coalesced } from '../../src/app/runtime/base/timing.js'
import type { Holdfast } from '../../src/client/index.js'
import { realClock } from '../../src/client/real-ports.js'
import { deployKeys } from '../../src/common/base/app-keys.js'
import { bundleApp } from '../../src/platform/deploy/bundle.js'
import { APP_OUTPUT, followLogs } from '../../src/platform/deploy/logs.js'
import { updateEnv } from '../../src/platform/deploy/operations.js'
import { CompileCache } from '../../src/platform/deploy/packaging/compile-cache.js'
import type { AppSpec } from '../../src/platform/deploy/rows.js'
import { generateSecretsKey, SecretsKey } from '../../src/platform/deploy/secrets.js'
import type { Activated, DeployContext } from '../../src/platform/deploy/types.js'
import { DebugProxy } from '../../src/platform/runner/node/debug-proxy.js'
import { defaultMemoryMb, startRunnerService } from '../../src/platform/runner/node/service.js'
import { deployBundle, describeActivation } from '../admin/deployments.js'
import { ignoreUnavailable } from '../context.js'
import { readEnvFile } from '../input/env-file.js'
import { formatLogLine } from '../output/app-logs.js'
import { createKeyFile } from '../output/output-file.js'
import { type ConflictPolicy, ConflictPrompt } from './conflict-prompt.js'
import { LogFilter } from './log-filter.js'
import { SourceWatcher } from './source-watcher.js'
import { deployWithStateChanges, type StateChangeDeps } from './state-changes.js'
import { findUnchangedRelease } from './unchanged-release.js'

/** Saving a file should not wait for long tasks. Interrupted ones run again with the new code. */
const GRACE_MS = 1_000
const DEPLOY_POLL_MS = 25
const SHUTDOWN_TIMEOUT_MS = 3_000
const RECONNECT_DELAY_MS = 1_000

export interface DevAppOptions {
  readonly file?: string | undefined
  readonly app?: string
  readonly envFile?: string
  /** The port for debuggers. */
  readonly inspect?: number
  readonly http?: ReadonlyMap<string, number>
  readonly onConflict: ConflictPolicy
}

interface DevAppDeps {
  readonly db: Holdfast
  readonly secretsKeyFile: string
  /** The HTTP port of the app in `file`, unless `http` names another. */
  readonly httpPort: number
  /** The terminal's input, or null if there is no terminal. */
  readonly input: NodeJS.ReadableStream | null
  readonly log: (line: string) => void
}

/** Starts the runner. `follow` then deploys the app and prints its logs, until `stop` aborts. */
export async function startDevApps({ db, secretsKeyFile, httpPort, input, log }: DevAppDeps, options: DevAppOptions) {
  const { file, app = defaultAppName(file ?? '') } = options
  if (!existsSync(secretsKeyFile)) await createKeyFile(secretsKeyFile, generateSecretsKey())
  const debugProxy = options.inspect === undefined ? undefined : new DebugProxy(app)
  const debugAddress = await debugProxy?.listen(options.inspect ?? 0)
  const runner = await startRunnerService(db, {
    apps: null,
    listen: '127.0.0.1',
    insecure: false,
    http: new Map([...(file === undefined ? [] : [[app, httpPort] as const]), ...(options.http ?? [])]),
    memoryMb: defaultMemoryMb(),
    // A save takes one process to check the release. After a replay or a migration, it takes another to host it.
    spares: file === undefined ? 1 : 2,
    debugProxy,
    isDevelopment: true,
    maxGraceMs: GRACE_MS,
    secretsKey: new SecretsKey(readFileSync(secretsKeyFile, 'utf8'), secretsKeyFile),
    logger: {
      log(level, message) {
        // `follow` prints the app's lines from the store.
        if (message === APP_OUTPUT) return
        if (level === 'warn' || level === 'error') log(`runner: ${message}`)
      },
    },
  }).catch((error: unknown) => {
    debugProxy?.close()
    throw error
  })
  return {
    /** Tells another program where the app in `file` is. */
    env: { HOLDFAST_APP: app, HOLDFAST_URL: runner.urls.get(app) },
    async follow(stop: AbortSignal, onDeployed: () => void): Promise<void> {
      for (const [name, url] of runner.urls) log(`${name} serves HTTP at ${url}`)
      if (debugAddress !== undefined) log(`a debugger can attach to ${app} at ${debugAddress}`)
      if (file === undefined) return log('a runner is ready for "holdfast deploy"')
      const deployment = { db, clock: realClock, app, pollMs: DEPLOY_POLL_MS }
      const logUntilStopped = (line: string) => {
        if (!stop.aborted) log(line)
      }
      const stopDeploying = deployOnSave(deployment, { ...options, file }, { input, log: logUntilStopped, onDeployed })
      await printLogs(deployment, log, stop).finally(stopDeploying)
    },
    close() {
      debugProxy?.close()
      return runner.close(SHUTDOWN_TIMEOUT_MS)
    },
  }
}

/** Names an app after the folder of its file, or after the project if that folder is `src`. */
function defaultAppName(file: string): string {
  const folder = basename(dirname(resolve(file)).replace(/\/src$/, ''))
  return /\w[\w.-]{0,63}/.exec(folder.replaceAll(' ', '-'))?.[0] ?? 'app'
}

/** Returns the function that stops deploying. */
function deployOnSave(
  deployment: DeployContext,
  { file, envFile, onConflict, inspect }: DevAppOptions & { file: string },
  { input, log, onDeployed }: Pick<DevAppDeps, 'input' | 'log'> & { onDeployed(): void },
): () => void {
  const envNames = new Set<string>()
  const report = (error: Error) => log(`error: ${error.message}`)
  const cache = new CompileCache()
  let hasFailed = false

  /** Fails if the file is refused, so that no release runs without its variables. */
  async function applyEnvFile(): Promise<void> {
    if (envFile === undefined) return
    // The old release may fail with the new variables, which must not keep the new release from being deployed.
    await setEnv(deployment, readEnvFile(envFile), envNames).catch(report)
  }

  async function deployIfChanged(resolveConflict: StateChangeDeps['resolve']): Promise<Activated> {
    const bundle = await bundleApp(file, {
      cache,
      embedsSources: inspect !== undefined,
      onFile: (path) => watcher.add(path),
    })
    // A deploy that has failed may have adapted the stored entities to its code.
    const unchanged = hasFailed ? undefined : await findUnchangedRelease(deployment, bundle)
    if (unchanged !== undefined) {
      log('no file has changed, so no new release is needed')
      return unchanged
    }
    const deps = { deployment, resolve: resolveConflict, deleteEntities: deleteEntities.bind(null, deployment), log }
    return deployWithStateChanges(deps, (options) => deployBundle(deployment, bundle, options))
  }

  const redeploy = coalesced(async () => {
    const resolveConflict = prompt.startDeploy()
    log(`deploying ${file}`)
    const activated = await applyEnvFile()
      .then(() => deployIfChanged(resolveConflict))
      .catch(report)
    hasFailed = !activated
    watcher.includesSiblings = hasFailed
    if (!activated) return log('waiting for changes')
    for (const warning of activated.warnings) log(`warning: ${warning}`)
    log(describeActivation(deployment.app, activated))
    onDeployed()
  })
  const watcher: SourceWatcher = new SourceWatcher(() => void redeploy())
  const prompt: ConflictPrompt = new ConflictPrompt({ policy: onConflict, input, onAnswer: () => void redeploy(), log })
  watcher.add(file)
  if (envFile !== undefined) watcher.add(envFile)
  void redeploy()
  return () => {
    watcher.close()
    prompt.close()
  }
}

async function deleteEntities(
  { db, app: name }: DeployContext,
  type: string,
  ids: AsyncIterable<string>,
): Promise<void> {
  await using app = await createApp(db, { name })
  for await (const id of ids) await app.deleteEntity(type, id)
}

/** Sets the env file's variables, and unsets those in `names` that it no longer has. Adds its variables to `names`. */
async function setEnv(deployment: DeployContext, values: Record<string, string>, names: Set<string>): Promise<void> {
  const env = (await deployment.db.get<AppSpec>(deployKeys.spec(deployment.app)))?.env ?? {}
  for (const name of Object.keys(values)) names.add(name)
  const changes = [...names]
    .map((name) => [name, values[name] === undefined ? null : { value: values[name] }] as const)
    .filter(([name, value]) => !isDeepStrictEqual(env[name] ?? null, value))
  if (changes.length > 0) await updateEnv(deployment, Object.fromEntries(changes))
}

async function printLogs({ db, app }: DeployContext, log: DevAppDeps['log'], stop: AbortSignal): Promise<void> {
  const filter = new LogFilter()
  let sinceMs = Date.now()
  while (!stop.aborted) {
    await ignoreUnavailable(async () => {
      for await (const lines of followLogs(db, app, { sinceMs }, stop)) {
        for (const line of lines.flatMap((each) => filter.apply(each) ?? [])) log(formatLogLine(line))
        sinceMs = Math.max(sinceMs, (lines.at(-1)?.time ?? 0) + 1)
      }
    })
    await sleep(RECONNECT_DELAY_MS, undefined, { signal: stop }).catch(() => {})
  }
}
