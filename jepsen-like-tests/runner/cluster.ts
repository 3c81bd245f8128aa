import { mkdir, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { type Build, THIS_BUILD } from '../cluster/builds.js'
import { NodeProcess, ProcessCluster } from '../cluster/processes.js'
import type { Nemesis, NodePlan } from '../nemeses/types.js'
import type { Network } from '../network/types.js'
import { type Scope, UsageError } from './command.js'

export interface TestClusterOptions {
  readonly scope: Scope
  /** Directory for the nodes' logs. */
  readonly out: string
  readonly nodes: number
  readonly network: Network
  readonly nemeses: readonly Nemesis[]
  readonly splitAt: readonly string[]
  readonly random: () => number
  /** Default: this checkout. */
  readonly build?: Build
}

/** Lets the nemeses adjust the nodes' configuration, starts the cluster in `network`, and waits until it serves. */
export async function startTestCluster(options: TestClusterOptions): Promise<ProcessCluster> {
  const { scope, out, network, nemeses, random } = options
  const data = await freshFolder(join(out, 'data'))
  scope.defer(data, () => rm(data, { recursive: true, force: true }))
  const plans: NodePlan[] = []
  for (let number = 1; number <= options.nodes; number++) {
    const place = network.addresses(number)
    const dataFolder = join(data, `node-${number}`)
    const advertise = place.advertise ?? place.listen
    plans.push({ ...place, number, dataFolder, advertise, env: {}, flags: ['--insecure'] })
  }
  for (const nemesis of nemeses) await nemesis.prepare?.({ scope, directory: data, nodes: plans, random })
  const peers = plans.map(({ peerAdvertise, peerListen }) => peerAdvertise ?? peerListen)
  const processes: NodeProcess[] = []
  for (const plan of plans) {
    const { advertise, dataFolder: directory, env, flags, number } = plan
    const logFile = join(out, `node-${number}.log`)
    // Remove the log of an earlier run.
    await rm(logFile, { force: true })
    processes.push(new NodeProcess({ addresses: plan, directory, logFile, join: peers, advertise, flags, env }))
  }
  const cluster = new ProcessCluster(processes)
  for (const node of processes) node.build = options.build ?? THIS_BUILD
  scope.defer('processes', () => cluster.stop())
  network.attach(cluster.nodes)
  await cluster.bootstrap(options.splitAt)
  return cluster
}

/** Fails if the folder is in use: two runs would delete each other's data. */
async function freshFolder(path: string): Promise<string> {
  await mkdir(dirname(path), { recursive: true })
  try {
    await mkdir(path)
    return path
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
    throw new UsageError(
      `${path} already exists: another run is using it, or was killed. Delete it or choose another --out`,
    )
  }
}
