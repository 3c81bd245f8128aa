import { Counter, Gauge, Registry } from 'prom-client'
import { renderTallies } from '../../../app/for-runners.js'
import type { AppDemand, Runner } from '../types.js'
import type { HttpProxy } from './proxy.js'

const MiB = 2 ** 20

const APP_GAUGES: Readonly<Record<string, readonly [help: string, read: (demand: AppDemand) => number]>> = {
  hosts: ['Hosts of the app, on all runners.', ({ hosts }) => hosts],
  paused: ['1 while the app is paused, and starts no work.', ({ isPaused }) => Number(isPaused)],
  unplaced_hosts: ['Further hosts for which no runner has memory.', ({ unplacedHosts }) => unplacedHosts],
  running_tasks: ['Tasks that are running.', ({ runningTasks }) => runningTasks],
  queued_tasks: ['Tasks that wait for a slot.', ({ queuedTasks }) => queuedTasks],
  consecutive_crashes: ['Hosts that crashed in a row.', ({ crashes }) => crashes],
}

const CONNECTIONS = {
  counter: { name: 'holdfast_runner_connections_total', help: 'HTTP connections, by whether they got a host.' },
  histogram: { name: 'holdfast_runner_connection_wait_seconds', help: 'Time for which they waited for a host.' },
}

/** Renders a runner's metrics for Prometheus. Each app appears on one runner only, its scaler. */
export async function renderRunnerMetrics(
  runner: Runner,
  memoryMb: number,
  proxies: readonly HttpProxy[],
): Promise<string> {
  const registry = new Registry()
  const gauge = (name: string, help: string, ...labelNames: string[]) =>
    new Gauge({ name: `holdfast_runner_${name}`, help, labelNames, registers: [registry] })
  const demands = runner.demand()
  const wantedMb = demands.reduce((sum, { wantedMemoryMb }) => sum + wantedMemoryMb, 0)
  gauge('memory_limit_bytes', 'Memory that hosts on this runner may reserve.').set(memoryMb * MiB)
  gauge('memory_reserved_bytes', 'Memory that they have reserved.').set(runner.reservedMemoryMb * MiB)
  gauge('memory_wanted_bytes', 'Memory that the apps need. Autoscale on its mean over all runners.').set(wantedMb * MiB)
  for (const [name, [help, read]] of Object.entries(APP_GAUGES)) {
    const metric = gauge(name, help, 'app')
    for (const demand of demands) metric.set({ app: demand.app }, read(demand))
  }
  const connections = gauge('waiting_connections', 'HTTP connections that wait for a host.', 'app')
  for (const { app, waiting } of proxies) connections.set({ app }, waiting)
  const crashes = new Counter({
    name: 'holdfast_runner_host_crashes_total',
    help: 'Hosts on this runner that ended without being told to.',
    labelNames: ['app'],
    registers: [registry],
  })
  for (const [app, count] of runner.crashes) crashes.inc({ app }, count)
  const tallies = proxies.map((proxy) => [{ app: proxy.app }, proxy.connections] as const)
  return `${await registry.metrics()}\n${renderTallies(CONNECTIONS, tallies)}`
}

/** Joins the output of several registries. The text format allows each metric only one header and one group of lines. */
export function mergeMetrics(texts: readonly string[]): string {
  const families = new Map<string, string[]>()
  for (const family of texts.flatMap((text) => text.split(/^(?=# HELP )/m))) {
    const [help, type, ...samples] = family.trim().split('\n')
    if (type !== undefined) families.set(type, (families.get(type) ?? [help!, type]).concat(samples))
  }
  return `${[...families.values()].flat().join('\n')}\n`
}
