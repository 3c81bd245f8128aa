// Runs the cases of alerts.yaml with two clusters, and the rules of both, in one Prometheus.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parse } from 'yaml'
import { readDeployFile } from './manifests.js'

export interface Rule {
  readonly alert: string
  readonly expr: string
  readonly labels: Readonly<Record<string, string>>
}

export interface Series {
  readonly series: string
  readonly values: string
}

export interface MonitoredCluster {
  /** The label `holdfast_cluster` that its alerts must have. */
  readonly name: string
  readonly rules: readonly Rule[]
  /** Turns a series of the cluster "default" into the one that Prometheus would store for this cluster. */
  relabel(series: string): string
}

interface AlertCase {
  readonly input_series: readonly Series[]
  readonly promql_expr_test: readonly [{ expr: string; eval_time: string }]
}

export const hasPromtool = spawnSync('promtool', ['--version']).status === 0

export const rulesOf = ({ groups }: { groups: { rules: Rule[] }[] }) => groups.flatMap(({ rules }) => rules)

/** This alert is about the series that belong to no cluster, so it alone cannot be isolated. */
export const isAboutOneCluster = ({ alert }: Rule) => alert !== 'HoldfastJobWithoutCluster'

// The default schema would read the values 0x30 as a hexadecimal number.
const cases: AlertCase[] = parse(readDeployFile('../test/deploy/alerts.yaml'), { schema: 'failsafe' }).tests

/** A healthy cluster has these, and two alerts fire in their absence. */
const SIGNS_OF_LIFE = [
  { series: 'up{holdfast_cluster="default",instance="node",job="holdfast"}', values: '1x90' },
  { series: 'kube_cronjob_status_last_successful_time{holdfast_cluster="default"}', values: '0x90' },
]
const PAUSED = { series: 'holdfast_host_paused{holdfast_cluster="default",app="bad"}', values: '1x90' }

/** Gives the good series the labels of the bad ones, so that nothing but the cluster tells them apart. */
function healthyVersionOf(failing: readonly Series[]): Series[] {
  const good = failing.filter(({ series }) => !series.includes('bad"'))
  const renamed = good.map(({ series, values }) => ({ series: series.replace('good"', 'bad"'), values }))
  return [...renamed, ...SIGNS_OF_LIFE]
}

/** Makes counters and histograms grow a thousand times as fast. */
function underLoad({ series, values }: Series): Series {
  if (!/_(total|bucket|sum|count)\{/.test(series)) return { series, values }
  return { series, values: values.replaceAll(/[\d.]+(?=\+)|(?<=\+)[\d.]+/g, (text) => String(Number(text) * 1_000)) }
}

/** Runs `promtool test rules`, with one rule file for each set of rules. */
export function testRules(ruleSets: readonly (readonly Rule[])[], tests: readonly object[]) {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-rules-'))
  try {
    const files = ruleSets.map((_, at) => `rules-${at}.json`)
    for (const [at, rules] of ruleSets.entries())
      writeFileSync(join(folder, files[at]!), JSON.stringify({ groups: [{ name: 'holdfast', rules }] }))
    writeFileSync(join(folder, 'tests.json'), JSON.stringify({ rule_files: files, tests }))
    const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', 'tests.json'], { cwd: folder })
    return { status, output: `${stdout}${stderr}` }
  } finally {
    rmSync(folder, { recursive: true })
  }
}

/** Checks that an alert fires once for each failing cluster and names it, whatever the other cluster does. */
export function testIsolation(alert: string, production: MonitoredCluster, staging: MonitoredCluster) {
  const { input_series: failing, promql_expr_test: checks } = cases.find(({ promql_expr_test: [{ expr }] }) =>
    expr.includes(`"${alert}"`),
  )!
  const healthy = healthyVersionOf(failing)
  const firing = `ALERTS{alertname="${alert}",alertstate="firing"}`
  const everywhere = `count by (holdfast_cluster) (${firing})`
  // A load or a pause may fire an alert of staging, and rightly so.
  const outsideStaging = `count by (holdfast_cluster) (${firing} unless ALERTS{holdfast_cluster="${staging.name}"})`
  const scenarios = [
    ['staging is healthy', failing, healthy, everywhere, [production]],
    ['staging is under load', failing, healthy.map(underLoad), outsideStaging, [production]],
    ['staging is paused', failing, [...healthy, PAUSED], outsideStaging, [production]],
    ['only staging fails', healthy, failing, everywhere, [staging]],
    ['both fail', failing, failing, everywhere, [production, staging]],
  ] as const
  const seriesOf = (cluster: MonitoredCluster, all: readonly Series[]) =>
    all.map(({ series, values }) => ({ series: cluster.relabel(series), values }))
  const tests = scenarios.map(([name, ofProduction, ofStaging, expr, alerted]) => ({
    name,
    interval: '1m',
    input_series: [...seriesOf(production, ofProduction), ...seriesOf(staging, ofStaging)],
    promql_expr_test: [
      {
        expr,
        eval_time: checks[0].eval_time,
        exp_samples: alerted.map((cluster) => ({ labels: `{holdfast_cluster="${cluster.name}"}`, value: 1 })),
      },
    ],
  }))
  const ruleSets = [production, staging].map(({ rules }) => rules.filter((rule) => rule.alert === alert))
  return testRules(ruleSets, tests)
}
