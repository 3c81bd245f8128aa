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
  /**
   * Whether this is the runner of `holdfast dev`. Its hosts replay workflow functions eagerly, and refuse by themselves
   * what a cluster with TLS would refuse.
   */
  readonly isDevelopment?: boolean | undefined
}

/**
 * Returns the complete environment of an app's processes, and the values in it that are secret.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` if this runner lacks the app's certificate, or the key to a secret.
 */
export async function environmentOf(deps: EnvironmentDeps, source: ReleaseSource) {
  const { db, appCerts, secretsKey, isDevelopment } = deps
  const { app } = source
  const env: Record<string, string> = isDevelopment
    ? { NODE_ENV: 'development', HOLDFAST_CHECK_REPLAY: '1' }
    : { NODE_ENV: 'production' }
  const secrets = new Map<string, string>()
  for (const [name, stored] of Object.entries(source.env)) {
    if ('value' in stored) env[name] = stored.value
    else if (secretsKey === undefined) {
      throw new HoldfastError('FAILED_PRECONDITION', `${name} is a secret; start the runner with --secrets-key`)
    } else {
      env[name] = await secretsKey.decrypt({ app, name }, stored.secret)
      secrets.set(name, env[name])
    }
  }
  if (isDevelopment) env.HOLDFAST_DEV = '1'
  env.HOLDFAST_APP = app
  env.HOLDFAST_RELEASE = String(source.release)
  env.HOLDFAST_ENDPOINTS = connectionOf(db).addresses().join()
  if (appCerts !== undefined) env.HOLDFAST_CERTS = certsOf(appCerts, app)
  return { env, secrets }
}

function certsOf(appCerts: string, app: string): string {
  const folder = resolve(appCerts, app)
  if (existsSync(folder)) return folder
  const advice = `issue one with \`holdfast cert create certs --apps ${app} --host ${app}=ADDRESS,…\` for the addresses of all runners, and copy its folder there`
  throw new HoldfastError('FAILED_PRECONDITION', `the runner has no certificate for ${app} in ${folder}; ${advice}`)
}
