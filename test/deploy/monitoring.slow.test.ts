import { execFileSync, spawnSync } from 'node:child_process'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, beforeAll, describe, expect, it } from 'vitest'
import { parse } from 'yaml'
import { renderBackupMetrics } from '../../cli/admin/backup-metrics.js'
import { PrometheusHostMetrics } from '../../src/app/process/monitoring/prometheus.js'
import { realClock } from '../../src/client/real-ports.js'
import { renderRunnerMetrics } from '../../src/platform/runner/node/metrics.js'
import type { Runner } from '../../src/platform/runner/types.js'
import { root } from '../conventions/project.js'
import { ServerFixture } from '../server/support.js'
import { guide } from './lifecycle/guides.js'
import { readDeployFile } from './manifests.js'
import {
  hasPromtool,
  isAboutOneCluster,
  type MonitoredCluster,
  rulesOf,
  testIsolation,
  testRules,
} from './two-clusters.js'

const fixture = new ServerFixture()
afterEach(() => fixture.clear())

interface Dashboard {
  readonly panels: { title: string; targets: { expr: string }[] }[]
  readonly templating: { list: { name: string; type: string; query: string }[] }
}

const alerts = rulesOf(parse(readDeployFile('monitoring/alerts.yaml')))
const dashboards = ['dashboard', 'hosts-dashboard'].map(
  (name): Dashboard => JSON.parse(readDeployFile(`monitoring/${name}.json`)),
)
const panels = dashboards.flatMap((dashboard) => dashboard.panels)
const queries = panels.flatMap(({ targets }) => targets.map(({ expr }) => expr))

it('some process has every metric that the alerts and the dashboards name, and gauges have their labels', async () => {
  const node = await (await fixture.node()).start({ http: '127.0.0.1:0' })
  await fixture.init(node)
  const nodePage = await (await fetch(`http://${node.http}/metrics`)).text()
  const idleRunner = { reservedMemoryMb: 0, crashes: new Map(), demand: () => [] } as unknown as Runner
  const page = [
    nodePage,
    await new PrometheusHostMetrics('app', realClock).render(),
    await renderRunnerMetrics(idleRunner, 1, []),
    await renderBackupMetrics({ lagMs: 0, failures: 0, gapAgeMs: 0 }),
  ].join('\n')
  const types = new Map([...page.matchAll(/^# TYPE (\w+) (\w+)$/gm)].map(([, name, type]) => [name!, type!]))
  const named = [...alerts.map(({ expr }) => expr), ...queries].flatMap((expr) => [
    ...expr.matchAll(/(?<!\{)\b((?:holdfast|process|nodejs)_\w+?)(_bucket|_sum|_count)?\b(\{[^}]*\})?/g),
  ])
  expect(named.length).toBeGreaterThan(50)
  for (const [selector, name, suffix, labels = ''] of named) {
    expect(types.get(name!), selector).toMatch(suffix ? /histogram/ : /gauge|counter/)
    if (types.get(name!) !== 'gauge') continue
    for (const [label] of labels.matchAll(/\b(?!job|holdfast_cluster)\w+="\w+"/g))
      expect(page).toContain(`${name}{${label}}`)
  }
})

it('alerts and dashboards select a job whenever they use a metric that other programs have too', () => {
  const selectors = [...alerts.map(({ expr }) => expr), ...queries].flatMap(
    (expr) => expr.match(/\b(?:up|(?:process|nodejs)_\w+)\b(?:\{[^}]*\})?/g) ?? [],
  )
  expect(selectors.length).toBeGreaterThan(5)
  expect(selectors.filter((selector) => !/\bjob=/.test(selector))).toEqual([])
})

it('every alert has a test case', () => {
  const cases = [...readDeployFile('../test/deploy/alerts.yaml').matchAll(/alertname="(\w+)"/g)].map(([, name]) => name)
  expect(cases).toEqual(alerts.map(({ alert }) => alert))
})

/** Returns the selectors of an expression, whatever their metrics are called. */
function selectorsIn(expr: string): string[] {
  const rest = expr.replaceAll(/\b(by|without|on) \(.*?\)|\[.*?\]|\b(or|unless|group_left|offset \w+)\b/g, '')
  const words = rest.match(/\b[a-z_]\w*(\{.*?\}| *\()?|\{.*?\}/g)!
  return words.filter((word) => !word.endsWith('('))
}

describe('the label holdfast_cluster', () => {
  it.each(alerts.filter(isAboutOneCluster))('is in every selector of $alert, and in its labels', ({ expr, labels }) => {
    for (const selector of selectorsIn(expr)) expect(selector).toContain('{holdfast_cluster="default"')
    expect(labels.holdfast_cluster).toBe('default')
  })

  it.each(panels)('is in every selector of the panel $title', ({ targets }) => {
    for (const selector of targets.flatMap(({ expr }) => selectorsIn(expr)))
      expect(selector).toContain('{holdfast_cluster="$cluster"')
  })

  it('is the first choice in each dashboard, and narrows the others', () => {
    for (const { templating } of dashboards) {
      const [first, ...others] = templating.list.filter(({ type }) => type === 'query')
      expect(first).toMatchObject({ name: 'cluster', query: expect.stringMatching(/, holdfast_cluster\)$/) })
      expect(others).toMatchObject([{ query: expect.stringContaining('{holdfast_cluster="$cluster"') }])
    }
  })

  it('is set by every job', () => {
    for (const job of parse(readDeployFile('monitoring/prometheus.yaml')).scrape_configs)
      expect(job.relabel_configs, job.job_name).toEqual([{ target_label: 'holdfast_cluster', replacement: 'default' }])
  })

  it('has the only "default" in the alerts, because the guide and the chart replace that text', () => {
    expect(readDeployFile('monitoring/alerts.yaml')).not.toMatch(/(?<!holdfast_cluster(=|: ))"default"/)
  })
})

function promtool(...args: string[]) {
  const { status, stdout, stderr } = spawnSync('promtool', args, { cwd: root, encoding: 'utf8' })
  return { status, output: `${stdout}${stderr}` }
}

describe.skipIf(!hasPromtool)('Prometheus (needs promtool)', () => {
  it('fires each alert beyond its threshold, and not below', () => {
    expect(promtool('test', 'rules', 'test/deploy/alerts.yaml')).toMatchObject({ status: 0 })
  })

  it.each([
    ['some nodes, which are down', 'up{job="holdfast-b"}', 'holdfast-b'],
    ['hosts that are down', 'up{job="app-hosts"}', 'app-hosts'],
    ['runners that are down', 'up{job="app-runners"}', 'app-runners'],
    ['a continuous backup that is down', 'up{job="backup-follow"}', 'backup-follow'],
    ['nodes, under another name', 'holdfast_ready{job="pods"}', 'pods'],
    ['hosts, under another name', 'holdfast_host_store_up{job="pods"}', 'pods'],
    ['runners, under another name', 'holdfast_runner_hosts{job="pods"}', 'pods'],
    ['a continuous backup, under another name', 'holdfast_backup_lag_seconds{job="pods"}', 'pods'],
    ['another program', 'up{job="postgres"}', null],
    ['another cluster', 'up{job="app-hosts-staging",holdfast_cluster="staging"}', null],
  ])('pages for a job without the label of this cluster only if it may be ours: %s', (_, series, job) => {
    const nodes = { series: 'up{holdfast_cluster="default",job="holdfast"}', values: '1x10' }
    const check = {
      expr: 'count by (job, holdfast_cluster) (ALERTS{alertstate="firing",severity="critical"})',
      eval_time: '10m',
      exp_samples: job === null ? [] : [{ labels: `{job="${job}",holdfast_cluster="default"}`, value: 1 }],
    }
    const test = { interval: '1m', input_series: [nodes, { series, values: '0x10' }], promql_expr_test: [check] }
    const { status, output } = testRules([alerts], [test])
    expect(status, output).toBe(0)
  })

  describe('with a second cluster, set up as the guide says', () => {
    const section = guide('monitoring', 'Monitoring several clusters')
    const production: MonitoredCluster = { name: 'default', rules: alerts, relabel: (series) => series }
    let staging: MonitoredCluster

    beforeAll(async () => {
      const folder = await fixture.folder()
      await writeFile(join(folder, 'alerts.yaml'), readDeployFile('monitoring/alerts.yaml'))
      execFileSync('sh', ['-ec', section.block('sed')], { cwd: folder })
      const config = parse(/```yaml\n(.*?)```/s.exec(section.text)![1]!)
      const name = config.scrape_configs[0].relabel_configs[0].replacement
      staging = {
        name,
        rules: rulesOf(parse(await readFile(join(folder, config.rule_files[1]), 'utf8'))),
        relabel: (series) => series.replace('"default"', `"${name}"`),
      }
    })

    it.each(alerts.filter(isAboutOneCluster))('fires $alert for the failing cluster alone', ({ alert }) => {
      const { status, output } = testIsolation(alert, production, staging)
      expect(status, output).toBe(0)
    })
  })

  it("computes the figures of an app's page in the console, without those of another cluster", async () => {
    const route = 'kind="http",name="fetch"'
    const command = 'kind="command",type="cart",name="add"'
    const perSecond = (name: string, labels: string, rate: number) => ({
      series: `holdfast_${name}{holdfast_cluster="default",app="shop",${labels}}`,
      values: `0+${60 * rate}x10`,
    })
    const series = [
      perSecond('host_calls_total', `${route},outcome="ok"`, 4),
      perSecond('host_calls_total', `${route},outcome="failed"`, 1),
      perSecond('host_calls_total', `${command},outcome="failed"`, 2),
      perSecond('host_call_seconds_bucket', `${route},le="1"`, 5),
      perSecond('host_call_seconds_bucket', `${route},le="+Inf"`, 5),
      perSecond('host_call_seconds_bucket', `${command},le="1"`, 0),
      perSecond('host_call_seconds_bucket', `${command},le="+Inf"`, 2),
      perSecond('runner_connections_total', 'outcome="ok"', 9),
      perSecond('runner_connections_total', 'outcome="failed"', 3),
      ...[7, 20].map((age) => ({
        series: `holdfast_host_task_queue_age_seconds{holdfast_cluster="default",app="shop",task="pack@1",host="host-${age}"}`,
        values: `${age}x10`,
      })),
    ]
    const ofStaging = series.map((each) => ({ ...each, series: each.series.replace('"default"', '"staging"') }))
    const cases = [
      ['Requests over HTTP and sockets', 0, { '{outcome="ok"}': 4, '{outcome="failed"}': 1 }],
      ['Requests over HTTP and sockets', 1, { '{}': 3 }],
      ['Failures', 0, { '{kind="http"}': 1, '{kind="command"}': 2 }],
      ['Latency over HTTP and sockets', 0, { '{}': 0.5 }],
      ['Operations in the last 5 minutes', 3, { [`{${route}}`]: 300, [`{${command}}`]: 600 }],
      ['Oldest queued task', 0, { '{task="pack@1"}': 20 }],
    ] as const
    const checks = cases.map(([title, target, samples]) => {
      const { expr } = panels.findLast((panel) => panel.title === title)!.targets[target]!
      return {
        expr: expr.replaceAll('$__rate_interval', '4m').replaceAll('$cluster', 'default').replaceAll('$app', 'shop'),
        eval_time: '10m',
        exp_samples: Object.entries(samples).map(([labels, value]) => ({ labels, value })),
      }
    })
    const file = join(await fixture.folder(), 'panels.json')
    await writeFile(
      file,
      JSON.stringify({
        tests: [{ interval: '1m', input_series: [...series, ...ofStaging], promql_expr_test: checks }],
      }),
    )
    expect(promtool('test', 'rules', file)).toEqual({ status: 0, output: expect.stringContaining('SUCCESS') })
  })

  it('accepts the configuration', () => {
    const checked = promtool('check', 'config', '--syntax-only', 'deploy/monitoring/prometheus.yaml')
    expect(checked).toMatchObject({ status: 0 })
  })

  it('accepts the queries of the dashboard', async () => {
    const rules = queries.map((expr, at) => ({
      record: `query_${at}`,
      expr: expr.replaceAll('$__rate_interval', '1m'),
    }))
    const file = join(await fixture.folder(), 'queries.json')
    await writeFile(file, JSON.stringify({ groups: [{ name: 'dashboard', rules }] }))
    expect(promtool('check', 'rules', file)).toMatchObject({ status: 0 })
  })
})
