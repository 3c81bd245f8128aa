import { join } from 'node:path'
import { freePorts } from '../../../src/common/process/free-ports.js'
import type { Environment, Service } from '../../cluster/environment.js'
import type { Installation } from './installation.js'

export const SECRET = 'not-for-logs'

/** What one machine runs of the two apps: a runner of `shop`, and a self-managed host of `site`. */
export interface Machine {
  readonly runner: Service
  readonly host: Service
  /** The runner's port for `shop`. */
  readonly url: string
}

export async function startMachine(environment: Environment, { build, folder, entry }: Installation): Promise<Machine> {
  const [port] = await freePorts(1)
  const [runner, host] = await Promise.all([
    environment.startRunner(build, ['--http', `shop=${port}`]),
    environment.startHost([join(folder, 'host.js'), entry], { API_KEY: SECRET }),
  ])
  return { runner, host, url: `http://127.0.0.1:${port}` }
}

export async function stopMachine({ runner, host }: Machine): Promise<void> {
  await Promise.all([runner.stop(), host.stop()])
}
