import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'yaml'
import { freeAddress } from '../server/support.js'
import { replaceIn } from './lifecycle/guides.js'
import { readDeployFile } from './manifests.js'

export const hasPrometheus = spawnSync('prometheus', ['--version']).status === 0

/**
 * Writes the shipped configuration and alerts into a folder that has the certificate `user-prometheus`, and returns the
 * path of the configuration. Only the targets and the waiting times differ: an alert fires after a second.
 */
function writePrometheusConfig(folder: string, intervalMs: number): string {
  const lag = 'holdfast_backup_lag_seconds{holdfast_cluster="default"}'
  const shorterWaits = { 'offset 1h': 'offset 90s', [`${lag} > 300`]: `${lag} > 5` }
  const alerts = replaceIn(readDeployFile('monitoring/alerts.yaml'), shorterWaits).replaceAll(/for: \d+m/g, 'for: 1s')
  writeFileSync(join(folder, 'alerts.yaml'), alerts)
  const shipped = parse(readDeployFile('monitoring/prometheus.yaml'))
  const jobs = shipped.scrape_configs.map((job: { job_name: string }) => ({
    ...job,
    scrape_interval: `${intervalMs}ms`,
    static_configs: [],
    dns_sd_configs: [],
    file_sd_configs: [{ files: [`${job.job_name}.json`] }],
  }))
  const file = join(folder, 'prometheus.yaml')
  writeFileSync(
    file,
    JSON.stringify({ ...shipped, global: { evaluation_interval: `${intervalMs / 2}ms` }, scrape_configs: jobs }),
  )
  return file
}

/**
 * Starts a real Prometheus. `targets` has the addresses for each job, and `prefix` is a command that runs a program
 * where their names resolve. `intervalMs` is the time between scrapes.
 */
export async function startPrometheus(
  folder: string,
  targets: Readonly<Record<string, readonly string[]>>,
  { prefix = [], intervalMs = 1_000 }: { prefix?: readonly string[]; intervalMs?: number } = {},
) {
  for (const [job, addresses] of Object.entries(targets))
    writeFileSync(join(folder, `${job}.json`), JSON.stringify([{ targets: addresses }]))
  const address = await freeAddress()
  const flags = [
    `--config.file=${writePrometheusConfig(folder, intervalMs)}`,
    `--storage.tsdb.path=${join(folder, 'tsdb')}`,
    `--web.listen-address=${address}`,
  ]
  const child = spawn('env', [...prefix, 'prometheus', ...flags], { stdio: 'ignore' })
  const exited = once(child, 'exit')
  /** Returns one label of each series that matches. */
  const query = async (expression: string, label: string): Promise<string[]> => {
    const response = await fetch(`http://${address}/api/v1/query?query=${encodeURIComponent(expression)}`)
    const { data } = (await response.json()) as { data: { result: { metric: Record<string, string> }[] } }
    return data.result.flatMap(({ metric }) => metric[label] ?? [])
  }
  return {
    address,
    query,
    firing: () => query('ALERTS{alertstate="firing"}', 'alertname'),
    async close() {
      child.kill('SIGKILL')
      await exited
    },
  }
}
