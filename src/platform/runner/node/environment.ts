import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { connectionOf } from '../../../client/connections.js'
import type { Holdfast } from '../../../client/types.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { SecretsKey } from '../../deploy/secrets.js'
import type { ReleaseSource } from '../ports.js'

export interface EnvironmentDeps {
  readonly db: Holdfast
  /** Has a certificate folder for each app. Required with TLS, because hosts never get the runner's credentials. */
  readonly appCerts?: string | undefined
  readonly secretsKey?: SecretsKey | undefined
  /** The `NODE_ENV` of apps that have no variable of that name. The default is `production`. */
  readonly nodeEnv?: string | undefined
  /** See `AppPorts.checksReplay`. */
  readonly checksReplay?: boolean | undefined
}

/**
 * Returns the complete environment of an app's processes, and the values in it that are secret.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` if this runner lacks the app's certificate, or the key to a secret.
 */
export async function environmentOf(deps: EnvironmentDeps, source: ReleaseSource) {
  const { db, appCerts, secretsKey, nodeEnv = 'production' } = deps
  const { app } = source
  const env: Record<string, string> = { NODE_ENV: nodeEnv }
  if (deps.checksReplay) env.HOLDFAST_CHECK_REPLAY = '1'
  const secrets: string[] = []
  for (const [name, stored] of Object.entries(source.env)) {
    if ('value' in stored) env[name] = stored.value
    else if (secretsKey === undefined) {
      throw new HoldfastError('FAILED_PRECONDITION', `${name} is a secret; start the runner with --secrets-key`)
    } else {
      env[name] = await secretsKey.decrypt({ app, name }, stored.secret)
      secrets.push(env[name])
    }
  }
  env.HOLDFAST_APP = app
  env.HOLDFAST_RELEASE = String(source.release)
  env.HOLDFAST_ENDPOINTS = connectionOf(db).addresses().join()
  if (appCerts !== undefined) env.HOLDFAST_CERTS = certsOf(appCerts, app)
  return { env, secrets }
}

function certsOf(appCerts: string, app: string): string {
  const folder = resolve(appCerts, app)
  if (existsSync(folder)) return folder
  const advice = `issue one with \`holdfast cert create certs --host ${app}=ADDRESS\`, and copy its folder there`
  throw new HoldfastError('FAILED_PRECONDITION', `the runner has no certificate for ${app} in ${folder}; ${advice}`)
}
