import { existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { parse, stringify } from 'yaml'
import { holdfast } from '../cli/cli-process.js'
import { root } from '../conventions/project.js'
import { Terminal } from '../deploy/lifecycle/terminal.js'
import type { Cluster } from './cluster.js'
import { mergeValues, section, type Values } from './guide.js'

/** For checks that start a process, and may have to wait for pods on a busy machine. */
export const PATIENTLY = { interval: 2_000, timeout: 600_000 }

export interface Pod {
  readonly metadata: { name: string; labels: Record<string, string>; deletionTimestamp?: string }
  readonly spec: { containers: { image: string; ports?: { name: string; containerPort: number }[] }[] }
  readonly status: { podIP: string; containerStatuses?: { ready: boolean; restartCount: number }[] }
}

/** Someone who follows the guide on the cluster's machine, in a folder that has `deploy` and `values.yaml`. */
export class Operator {
  readonly #folder: string
  readonly #terminal: Terminal

  constructor(cluster: Cluster, folder: string, log: string) {
    this.#folder = folder
    const bin = this.path('bin')
    mkdirSync(bin, { recursive: true })
    writeFileSync(join(bin, 'holdfast'), `#!/bin/sh\nexec '${process.execPath}' '${holdfast}' "$@"\n`, { mode: 0o755 })
    rmSync(this.path('deploy'), { force: true })
    symlinkSync(join(root, 'deploy'), this.path('deploy'))
    const env = { PATH: `${bin}:${process.env.PATH}:/usr/sbin`, HOME: folder, KUBECONFIG: cluster.kubeconfig }
    // Each thread of a command would otherwise get as much of a busy machine as the whole cluster.
    this.#terminal = new Terminal({ cwd: folder, env, log, login: [...cluster.login, 'nice'] })
  }

  path(file: string): string {
    return join(this.#folder, file)
  }

  /** Runs a script, and ends what it has started in the background. */
  run(script: string, options?: { exit: number }): Promise<string> {
    return this.#terminal.run(`trap 'jobs -p | xargs -r kill 2>/dev/null || true' EXIT\n${script}`, options)
  }

  /** Runs a script while the guide's port is forwarded, and returns only what the script has printed. */
  async runConnected(script: string): Promise<string> {
    const connect = section('Deploying an app').block('port-forward')
    return this.run(`{\n${connect}\n} >connect.log 2>&1 || { cat connect.log; exit 1; }\n${script}`)
  }

  /** Starts a program that runs until the cluster ends. */
  async startDaemon(command: string): Promise<void> {
    await this.run(`setsid --fork ${command} >/var/log/${command.split(' ')[0]}.log 2>&1`)
  }

  /** Merges values into `values.yaml`. */
  edit(...changes: readonly Values[]): void {
    const file = this.path('values.yaml')
    const old = existsSync(file) ? parse(readFileSync(file, 'utf8')) : {}
    // Helm reads YAML 1.1, in which `on` needs quotes.
    writeFileSync(file, stringify(changes.reduce(mergeValues, old), { version: '1.1' }))
  }

  async upgrade(...changes: readonly Values[]): Promise<void> {
    this.edit(...changes)
    await this.run(section('Changing values').block('helm upgrade'))
  }

  async get<T>(what: string): Promise<T[]> {
    // The output would swamp the log.
    await this.run(`kubectl get ${what} -o json >items.json`)
    return JSON.parse(readFileSync(this.path('items.json'), 'utf8')).items
  }

  /** Returns the pods that keep running, unlike those of jobs. */
  pods(selector = 'app.kubernetes.io/name'): Promise<Pod[]> {
    return this.get(`pods -l '${selector},!job-name'`)
  }

  /** Waits until no pod is missing, starting or stopping. */
  async waitUntilSettled(): Promise<void> {
    const unsettled = async () => {
      const sets = await this.get<{ spec: { replicas: number } }>('statefulsets,deployments')
      const wanted = sets.reduce((sum, { spec }) => sum + spec.replicas, 0)
      const pods = await this.pods()
      const isReady = ({ metadata, status }: Pod) => !metadata.deletionTimestamp && status.containerStatuses?.[0]?.ready
      const notReady = pods.filter((pod) => !isReady(pod)).map(({ metadata }) => metadata.name)
      return { missing: wanted - pods.length, notReady }
    }
    await expect.poll(unsettled, PATIENTLY).toEqual({ missing: 0, notReady: [] })
  }

  close(): Promise<void> {
    return this.#terminal.close()
  }
}
