// Checks what the chart renders. guide.full.test.ts runs it in a real cluster.
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import ts from 'typescript'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { parse, parseAllDocuments } from 'yaml'
import { kubernetesSecrets } from '../../cli/admin/kubernetes-secrets.js'
import { runnerCommand } from '../../cli/commands/runner.js'
import type { Context } from '../../cli/context.js'
import { STOP_MS_MAX } from '../../cli/node/stop.js'
import { VERBS } from '../../src/common/access/permissions.js'
import { LIBRARY_VERSION } from '../../src/common/base/library.js'
import { parseCertificate } from '../../src/common/security/ca.js'
import { root } from '../conventions/project.js'
import { readDeployFile } from '../deploy/manifests.js'
import {
  hasPromtool,
  isAboutOneCluster,
  type MonitoredCluster,
  rulesOf,
  type Series,
  testIsolation,
  testRules,
} from '../deploy/two-clusters.js'
import { allValues, mergeValues, type Values, valuesOf } from './guide.js'

const CHART = join(root, 'deploy/helm/holdfast')
/** They are generated from the schemas of these projects. Only their types are used, and only here. */
const SCHEMA_PACKAGES = ['@kubernetes-models/cert-manager@6.0.0', '@kubernetes-models/prometheus-operator@6.0.0']

const INGRESS = { expose: 'Ingress', host: 'shop.example.com' }
const CONTROLLER = { trustedProxies: ['10.244.0.0/16'], controllerNamespace: 'ingress' }
const RESTORE = { location: 's3://backups/earlier', at: '1234567890123456', name: 'second' }
const EVERYTHING = {
  clusterDomain: 'k8s.example.org',
  tls: { issuerRef: { name: 'ca', kind: 'Issuer' } },
  runners: { autoscaling: { maxReplicas: 5 } },
  apps: [
    { name: 'shop', ...INGRESS },
    { name: 'game', podSelector: { app: 'game' } },
    { name: 'api', expose: 'LoadBalancer' },
  ],
  ingress: CONTROLLER,
  backup: { location: 's3://backups/first' },
  monitoring: { enabled: true, labels: { release: 'prometheus' } },
}

/** The tests reach into many kinds of resource. */
type Resource = ReturnType<typeof parse>

interface Installation {
  readonly chart?: string
  readonly release?: string
  readonly namespace?: string
}

let folder: string

function helmTemplate(values: Values, { chart = CHART, release = 'db', namespace = 'prod' }: Installation = {}) {
  const input = JSON.stringify(mergeValues(valuesOf('Installing')[0]!, values))
  const args = ['template', release, chart, `--namespace=${namespace}`, '--kube-version=1.30.0', '--values=-']
  return spawnSync('helm', args, { input, encoding: 'utf8' })
}

function render(values: Values, options?: Installation): Resource[] {
  const { status, stdout, stderr } = helmTemplate(values, options)
  expect(status, stderr).toBe(0)
  return parseAllDocuments(stdout).flatMap((document) => document.toJS() ?? [])
}

const ofKind = (resources: Resource[], kind: string) => resources.filter((each) => each.kind === kind)
const named = (resources: Resource[], kind: string, name: string) =>
  ofKind(resources, kind).find(({ metadata }) => metadata.name.startsWith(name))
const templateOf = ({ spec }: Resource) => (spec?.jobTemplate?.spec ?? spec)?.template
const podOf = (resource: Resource) => templateOf(resource)?.spec
const componentOf = ({ metadata }: Resource): string => metadata.labels['app.kubernetes.io/component']
const secretsFor = (apps: string[]) =>
  kubernetesSecrets(join(folder, 'certs'), {
    namespace: 'prod',
    release: 'db',
    clusterDomain: EVERYTHING.clusterDomain,
    apps,
    days: 1,
  })

describe.skipIf(spawnSync('helm', ['version']).status !== 0)('the Helm chart (needs helm)', () => {
  let everything: Resource[]

  beforeAll(() => {
    folder = mkdtempSync(join(tmpdir(), 'holdfast-chart-'))
    everything = render(EVERYTHING)
  })
  afterAll(() => rmSync(folder, { recursive: true }))

  it('passes helm lint', () => {
    const input = JSON.stringify(mergeValues(valuesOf('Installing')[0]!, EVERYTHING))
    expect(
      execFileSync('helm', ['lint', '--strict', CHART, '--values=-'], { input, stdio: 'pipe' }).toString(),
    ).toContain('0 chart(s) failed')
  })

  it('has the version of Holdfast', () => {
    const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
    expect(parse(readDeployFile('helm/holdfast/Chart.yaml'))).toMatchObject({ version, appVersion: version })
  })

  it('accepts all values of the guide, in their order', () => {
    let values: Values = {}
    for (const block of allValues()) {
      values = mergeValues(values, block)
      expect(render(values)).not.toEqual([])
    }
  })

  it('renders the same each time, and has no hooks', () => {
    expect(render(EVERYTHING)).toEqual(everything)
    expect(JSON.stringify(everything)).not.toContain('helm.sh/hook')
  })

  it('renders the same once it is packaged, with the alerts inside', () => {
    const packed = execFileSync('helm', ['package', CHART, '--destination', folder], { stdio: 'pipe' }).toString()
    expect(render(EVERYTHING, { chart: /\S+\.tgz/.exec(packed)![0] })).toEqual(everything)
  })

  it.each<[string, Values, RegExp]>([
    ['a misspelled name', { nodes: { replica: 5 } }, /\/nodes.*'replica' not allowed/],
    ['a misspelled name in an app', { apps: [{ name: 'shop', hosts: 'a' }] }, /\/apps\/0.*'hosts' not allowed/],
    ['no image', { image: { repository: '' } }, /image.repository is missing/],
    ['a tag in the repository', { image: { repository: 'example.org:5000/holdfast:1' } }, /\/image\/repository/],
    ['no tag', { runners: { tag: '' } }, /runners.tag is missing/],
    ['a tag that YAML reads as a number', { nodes: { tag: 0.7 } }, /\/nodes\/tag.*want string/],
    ['runners ahead of the nodes', { nodes: { tag: '0.9.3' }, runners: { tag: '0.10.0' } }, /upgrade the nodes first/],
    ['no runner', { runners: { replicas: 0 } }, /\/runners\/replicas/],
    ['a size without a unit', { nodes: { storageSize: '20' } }, /\/nodes\/storageSize/],
    ['memory in thousandths of a byte', { runners: { resources: { limits: { memory: '512m' } } } }, /limits\/memory/],
    ['an autoscaler below the replicas', { runners: { autoscaling: { maxReplicas: 1 } } }, /at least runners.replicas/],
    ['an issuer without a name', { tls: { issuerRef: { kind: 'Issuer' } } }, /\/tls\/issuerRef.*name/],
    ['an app that cannot name a Service', { apps: [{ name: 'my_shop' }] }, /\/apps\/0\/name.*my_shop/],
    ['an app twice', { apps: [{ name: 'shop' }, { name: 'shop' }] }, /shop twice/],
    ['a flag as a permission', { apps: [{ name: 'shop', permissions: ['--help'] }] }, /permissions\/0/],
    ['a misspelled permission', { apps: [{ name: 'shop', permissions: ['reed:cart/*'] }] }, /permissions\/0/],
    ['a permission without its keys', { apps: [{ name: 'shop', permissions: ['read'] }] }, /permissions\/0/],
    ['an Ingress without a host', { apps: [{ name: 'shop', expose: 'Ingress' }] }, /no host/],
    ['a certificate without an Ingress', { apps: [{ name: 'shop', tlsSecret: 'a' }] }, /but no Ingress/],
    ['an Ingress without proxies', { apps: [{ name: 'shop', ...INGRESS }] }, /trustedProxies is empty/],
    ['everybody as a proxy', { ingress: { trustedProxies: ['0.0.0.0/0'] } }, /trustedProxies\/0/],
    [
      "an Ingress without the controller's namespace",
      { apps: [{ name: 'shop', ...INGRESS }], ingress: { ...CONTROLLER, controllerNamespace: '' } },
      /controllerNamespace is missing/,
    ],
    [
      "a pod's label that a selector uses",
      { runners: { podLabels: { 'app.kubernetes.io/name': 'a' } } },
      /runners.podLabels has/,
    ],
    ['an annotation that is no string', { nodes: { podAnnotations: { a: true } } }, /podAnnotations\/a.*want string/],
    ['a spread without a key', { nodes: { topologySpreadConstraints: [{ maxSkew: 1 }] } }, /topologyKey/],
    ['annotations for no service account', { serviceAccount: { annotations: { a: 'b' } } }, /serviceAccount.create/],
    ['a name that is too long', { fullnameOverride: 'a'.repeat(29) }, /\/fullnameOverride/],
    ['to be turned off without a parent', { enabled: false }, /only a parent chart/],
    ['backups inside a pod', { backup: { location: '/backups' } }, /\/backup\/location/],
    ['a retention without a unit', { backup: { retention: '7' } }, /\/backup\/retention/],
    ['a restore without a time', { restore: { ...RESTORE, at: '' } }, /a restore needs all/],
    ['a restore without a location', { restore: { ...RESTORE, location: '' } }, /a restore needs all/],
    ['backups into the restored location', { restore: RESTORE, backup: { location: RESTORE.location } }, /of its own/],
  ])('refuses %s', (_, values, message) => {
    expect(helmTemplate(values)).toMatchObject({ status: 1, stderr: expect.stringMatching(message) })
  })

  it('gives every name room for the longest release and app, and refuses a longer release', () => {
    const values = { ...EVERYTHING, apps: [{ name: 'a'.repeat(30) }] }
    const { stdout } = helmTemplate(values, { release: 'r'.repeat(28) })
    const lengths = parseAllDocuments(stdout).map((each) => each.toJS()?.metadata.name.length ?? 0)
    expect(Math.max(...lengths)).toBe(63)
    expect(helmTemplate(values, { release: 'r'.repeat(29) }).stderr).toContain("the release's name")
  })

  it.each<[string, Values, string[]]>([
    ['the tag of the nodes', { nodes: { tag: LIBRARY_VERSION.replace(/\d+(-.*)?$/, '99') } }, ['node']],
    [
      'the tag of the runners',
      { runners: { tag: '0.7.9' } },
      ['backup', 'backup-follow', 'console', 'runner', 'setup'],
    ],
    ['the list of apps', { apps: [{ name: 'other' }] }, ['runner', 'setup']],
    ['the number of nodes', { nodes: { replicas: 5 } }, []],
  ])('replaces only the pods that %s affects', (_, change, components) => {
    const before = new Set(everything.map((each) => JSON.stringify(podOf(each))))
    const replaced = render(mergeValues(EVERYTHING, change)).filter((each) => !before.has(JSON.stringify(podOf(each))))
    expect(replaced.map(componentOf).sort()).toEqual(components)
  })

  describe('the values for pods', () => {
    const LIKE_NODES = ['node', 'restore']
    const LIKE_RUNNERS = ['backup', 'backup-follow', 'console', 'runner', 'setup']
    const ALL = [...LIKE_NODES, ...LIKE_RUNNERS]
    const ZONES = { topologyKey: 'topology.kubernetes.io/zone', whenUnsatisfiable: 'DoNotSchedule' }

    /** Returns every workload that the chart can render, by its component. */
    function workloadsWith(values: Values): Map<string, Resource> {
      const running = mergeValues(EVERYTHING, values)
      const resources = [...render(running), ...render({ ...running, restore: RESTORE })]
      return new Map(resources.filter(podOf).map((each) => [componentOf(each), each]))
    }

    type Case = [
      title: string,
      values: Values,
      read: (template: Resource) => unknown,
      expected: unknown,
      components: string[],
    ]

    const casesOf = (group: string, components: string[]): Case[] => [
      [
        `${group}.podLabels`,
        { [group]: { podLabels: { team: 'on' } } },
        ({ metadata }) => metadata.labels.team,
        'on',
        components,
      ],
      [
        `${group}.podAnnotations`,
        { [group]: { podAnnotations: { a: '1' } } },
        ({ metadata }) => metadata.annotations,
        { a: '1' },
        components,
      ],
      [
        `${group}.priorityClassName`,
        { [group]: { priorityClassName: 'high' } },
        ({ spec }) => spec.priorityClassName,
        'high',
        components,
      ],
      [
        `${group}.nodeSelector`,
        { [group]: { nodeSelector: { a: 'b' } } },
        ({ spec }) => spec.nodeSelector,
        { a: 'b' },
        components,
      ],
      [
        `${group}.tolerations`,
        { [group]: { tolerations: [{ key: 'a' }] } },
        ({ spec }) => spec.tolerations,
        [{ key: 'a' }],
        components,
      ],
    ]
    const spreadOf = ({ spec }: Resource) =>
      spec.topologySpreadConstraints?.map((each: Resource) => each.whenUnsatisfiable)
    const accountOf = ({ spec }: Resource) => [spec.serviceAccountName, spec.serviceAccount]

    it.each<Case>([
      ...casesOf('nodes', LIKE_NODES),
      ...casesOf('runners', LIKE_RUNNERS),
      [
        'nodes.topologySpreadConstraints',
        { nodes: { topologySpreadConstraints: [ZONES] } },
        spreadOf,
        ['DoNotSchedule'],
        LIKE_NODES,
      ],
      [
        'runners.topologySpreadConstraints',
        { runners: { topologySpreadConstraints: [ZONES] } },
        spreadOf,
        ['DoNotSchedule'],
        ['runner'],
      ],
      [
        'image.pullSecrets',
        { image: { pullSecrets: ['login'] } },
        ({ spec }) => spec.imagePullSecrets,
        [{ name: 'login' }],
        ALL,
      ],
      ['serviceAccount.create', { serviceAccount: { create: true } }, accountOf, ['db', 'db'], ALL],
      [
        'backup.serviceAccountName',
        { serviceAccount: { create: true }, backup: { serviceAccountName: 'bucket' } },
        accountOf,
        ['bucket', 'bucket'],
        ['backup', 'backup-follow', 'restore'],
      ],
      ['the default user', {}, ({ spec }) => spec.securityContext.runAsUser, 10_001, ALL],
      [
        'omitUserId',
        { omitUserId: true },
        ({ spec }) => spec.securityContext,
        { runAsNonRoot: true, fsGroupChangePolicy: 'OnRootMismatch', seccompProfile: { type: 'RuntimeDefault' } },
        ALL,
      ],
    ])('give %s to each workload that it applies to, and to no other', (_, values, read, expected, components) => {
      const workloads = [...workloadsWith(values)]
      const reached = workloads.filter(([, workload]) => isDeepStrictEqual(read(templateOf(workload)), expected))
      expect(reached.map(([component]) => component).sort()).toEqual(components.toSorted())
    })

    it('leave no id of a user or group anywhere with omitUserId', () => {
      const workloads = [...workloadsWith({ omitUserId: true }).values()]
      expect(JSON.stringify(workloads)).not.toMatch(/10001|runAsUser|runAsGroup|"fsGroup"/)
    })

    it('spread pods among those of their own release and component', () => {
      const spread = { topologySpreadConstraints: [ZONES] }
      const workloads = workloadsWith({ nodes: spread, runners: spread })
      for (const component of ['node', 'restore', 'runner']) {
        const { metadata, spec } = templateOf(workloads.get(component))
        const labelSelector = { matchLabels: metadata.labels }
        expect(spec.topologySpreadConstraints).toMatchObject([{ ...ZONES, maxSkew: 1, labelSelector }])
      }
    })

    it.each([{}, { restore: RESTORE }])('create the service account, with the further values %j', (values) => {
      const resources = render({ ...values, serviceAccount: { create: true, annotations: { role: 'shop' } } })
      expect(ofKind(resources, 'ServiceAccount')).toMatchObject([
        { metadata: { name: 'db', annotations: { role: 'shop' } } },
      ])
    })

    it('leave the fields that Kubernetes cannot change as they were in 0.7.0', () => {
      const labelled = { podLabels: { team: 'data' }, podAnnotations: { a: 'b' } }
      const workloads = workloadsWith({ nodes: labelled, runners: labelled })
      for (const component of ['node', 'runner', 'console', 'backup-follow']) {
        const matchLabels = {
          'app.kubernetes.io/name': 'holdfast',
          'app.kubernetes.io/instance': 'db',
          'app.kubernetes.io/component': component,
        }
        expect(workloads.get(component).spec.selector).toEqual({ matchLabels })
      }
      const { serviceName, podManagementPolicy, volumeClaimTemplates } = workloads.get('node').spec
      const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '20Gi' } } }
      expect({ serviceName, podManagementPolicy, volumeClaimTemplates }).toEqual({
        serviceName: 'db',
        podManagementPolicy: 'Parallel',
        volumeClaimTemplates: [
          { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name: 'data' }, spec: claim },
        ],
      })
    })

    it('give the setup job a new name, because its pod cannot change', () => {
      const { metadata } = workloadsWith({ runners: { podAnnotations: { a: 'b' } } }).get('setup')
      expect(metadata.name).not.toBe(named(everything, 'Job', 'db-setup').metadata.name)
    })
  })

  it('renders the same without the values that 0.7.0 lacked, as after `helm upgrade --reuse-values`', () => {
    const chart = join(folder, 'reused')
    cpSync(CHART, chart, { recursive: true, dereference: true })
    const { fullnameOverride, omitUserId, serviceAccount, ...values } = parse(
      readDeployFile('helm/holdfast/values.yaml'),
    )
    for (const name of ['topologySpreadConstraints', 'priorityClassName', 'podLabels', 'podAnnotations']) {
      delete values.nodes[name]
      delete values.runners[name]
    }
    writeFileSync(join(chart, 'values.yaml'), JSON.stringify(values))
    expect(render(EVERYTHING, { chart })).toEqual(everything)
  })

  it.each([{}, { restore: RESTORE }])(
    "uses fullnameOverride wherever it would use the release's name, with %j",
    (more) => {
      const values = { ...EVERYTHING, ...more, serviceAccount: { create: true } }
      const release = 'a-name-that-is-too-long-for-the-chart'
      expect(render({ ...values, fullnameOverride: 'db' }, { release })).toEqual(render(values))
    },
  )

  describe('as a subchart', () => {
    /** Renders a parent that has the chart under each name in `values`. */
    function renderParent(values: Values): Resource[] {
      const parent = mkdtempSync(join(folder, 'parent-'))
      cpSync(CHART, join(parent, 'charts/holdfast'), { recursive: true, dereference: true })
      const { version } = parse(readDeployFile('helm/holdfast/Chart.yaml'))
      const dependencies = Object.keys(values).map((alias) => ({
        name: 'holdfast',
        version,
        alias,
        condition: `${alias}.enabled`,
      }))
      writeFileSync(
        join(parent, 'Chart.yaml'),
        JSON.stringify({ apiVersion: 'v2', name: 'shop', version: '1.0.0', dependencies }),
      )
      writeFileSync(join(parent, 'values.yaml'), JSON.stringify({ ...values, global: { domain: 'example.org' } }))
      return render({}, { chart: parent })
    }

    const required = mergeValues(valuesOf('Installing')[0]!, EVERYTHING)

    it("follows the parent's condition", () => {
      expect(renderParent({ holdfast: { ...required, enabled: true } })).toEqual(everything)
      expect(renderParent({ holdfast: { ...required, enabled: false } })).toEqual([])
    })

    it("can omit the user id from the parent's values, where Helm may ignore a null", () => {
      const resources = renderParent({ holdfast: { ...required, omitUserId: true } })
      expect(podOf(named(resources, 'StatefulSet', 'db')).securityContext).not.toHaveProperty('runAsUser')
    })

    it('can be there twice, under two names', () => {
      const resources = renderParent({
        first: { ...required, fullnameOverride: 'first' },
        second: { ...required, fullnameOverride: 'second' },
      })
      const ids = new Set(resources.map(({ kind, metadata }) => `${kind} ${metadata.name}`))
      expect(ids.size).toBe(2 * everything.length)
    })
  })

  it.each(VERBS)('accepts a permission to %s', (verb) => {
    const statusOf = (text: string) => helmTemplate({ apps: [{ name: 'shop', permissions: [text] }] }).status
    expect([statusOf(verb), statusOf(`${verb}:shop`)]).toContain(0)
  })

  it('passes permissions on literally, whatever Kubernetes and the shell would make of them', () => {
    const permissions = ['read:["it\'s",*]', 'write:$(HOLDFAST_CERTS) `id` $$ #/*']
    const job = named(render({ apps: [{ name: 'shop', permissions }] }), 'Job', 'db-setup')
    const script = podOf(job).containers[0].args[0].replaceAll(/\$\$|\$\(HOLDFAST_CERTS\)/g, (found: string) =>
      found === '$$' ? '$' : 'expanded',
    )
    const args = execFileSync('sh', ['-ec', `holdfast() { printf '%s\\n' "$@"; }\n${script}`]).toString()
    expect(args).toContain(['app-shop', 'host:shop', ...permissions, 'user'].join('\n'))
  })

  it('gives nodes and runners time to stop', () => {
    const graceMsOf = (kind: string, name: string) =>
      podOf(named(everything, kind, name)).terminationGracePeriodSeconds * 1_000
    expect(graceMsOf('StatefulSet', 'db')).toBeGreaterThanOrEqual(STOP_MS_MAX + 5_000)
    const { shutdownGracePeriod } = runnerCommand({} as Context).opts()
    expect(graceMsOf('Deployment', 'db-runner')).toBeGreaterThan(shutdownGracePeriod + 10_000)
  })

  it("lets a node become ready, and so the next be evicted, only after CoreDNS's default cache has expired", () => {
    const [{ readinessProbe }] = podOf(named(everything, 'StatefulSet', 'db')).containers
    expect(readinessProbe.initialDelaySeconds).toBeGreaterThan(30)
  })

  it('starts nothing except the restore while `restore` is set, and keeps the volumes that the nodes will use', () => {
    const resources = render({ ...EVERYTHING, restore: RESTORE })
    expect(new Set(resources.map(({ kind }) => kind))).toEqual(new Set(['Certificate', 'PersistentVolumeClaim', 'Job']))
    const kept = { annotations: { 'helm.sh/resource-policy': 'keep' } }
    expect(ofKind(resources, 'PersistentVolumeClaim')).toMatchObject(
      [0, 1, 2].map((ordinal) => ({ metadata: { name: `data-db-${ordinal}`, ...kept } })),
    )
  })

  describe('a proxy', () => {
    it('is trusted only by the app with an Ingress, whose Service takes no traffic from outside', () => {
      const { args } = podOf(named(everything, 'Deployment', 'db-runner')).containers[0]
      expect(args.join(' ').match(/--trusted-proxies\S*/g)).toEqual(['--trusted-proxies=shop=10.244.0.0/16'])
      expect(named(everything, 'Service', 'db-app-shop').spec.type).toBe('ClusterIP')
    })

    it("can reach that app's port only from the namespaces of the controller and of the release", () => {
      const portOf = (app: string) => ({ port: named(everything, 'Service', `db-app-${app}`).spec.ports[0].targetPort })
      const controller = { namespaceSelector: { matchLabels: { 'kubernetes.io/metadata.name': 'ingress' } } }
      expect(named(everything, 'NetworkPolicy', 'db-runner').spec.ingress).toEqual([
        { ports: [{ port: 'metrics' }, portOf('api')] },
        { ports: [portOf('shop')], from: [controller] },
        { from: [{ podSelector: {} }] },
      ])
    })
  })

  describe('certificates', () => {
    it('are mounted only by the pods that need them', () => {
      const mounted = everything.filter(podOf).map((each) => {
        const secrets = podOf(each).volumes.flatMap(({ secret }: Resource) => secret?.secretName.slice(3) ?? [])
        return [componentOf(each), secrets]
      })
      expect(Object.fromEntries(mounted)).toEqual({
        node: ['node'],
        setup: ['root'],
        runner: ['runner', 'secrets-key', 'app-shop', 'app-api'],
        console: ['console'],
        backup: ['saver', 'backup-key'],
        'backup-follow': ['saver', 'backup-key'],
      })
    })

    it('are the same from cert-manager as from `holdfast cert kubernetes`', async () => {
      const { secrets } = await secretsFor(['shop', 'game'])
      const issued = secrets
        .filter(({ data }) => data['tls.crt'] !== undefined)
        .map(({ metadata, data }) => {
          const { kind, name, hosts } = parseCertificate(Buffer.from(data['tls.crt']!, 'base64').toString())
          return { secret: metadata.name, kind, name, hosts }
        })
      const resources = render({ ...EVERYTHING, apps: [{ name: 'shop' }, { name: 'game', podSelector: { a: 'b' } }] })
      const requested = ofKind(resources, 'Certificate').map(({ spec }) => ({
        secret: spec.secretName,
        kind: spec.subject.organizationalUnits[0],
        name: spec.commonName,
        hosts: [...(spec.dnsNames ?? []), ...(spec.ipAddresses ?? []), ...(spec.uris ?? [])],
      }))
      expect(new Set(requested)).toEqual(new Set(issued))
    })
  })

  describe('the alerts', () => {
    const shipped = readDeployFile('monitoring/alerts.yaml')

    it("are those of deploy/monitoring, with the release's name, namespace and cron job", () => {
      const expected = shipped
        .replaceAll('_time{holdfast_cluster="default"}', '_time{cronjob="db-backup",namespace="prod"}')
        .replaceAll('"default"', '"prod/db"')
        .replaceAll('{ severity:', '{ namespace: prod, severity:')
      expect(named(everything, 'PrometheusRule', 'db').spec).toEqual(parse(expected))
    })

    it('do not miss a daily backup that is turned off', () => {
      const { spec } = named(render({ monitoring: { enabled: true } }), 'PrometheusRule', 'db')
      const namesIn = (file: Resource): string[] => rulesOf(file).map(({ alert }: Resource) => alert)
      const dropped = namesIn(parse(shipped)).filter((name) => !namesIn(spec).includes(name))
      expect(dropped).toEqual(['HoldfastBackupTooOld', 'HoldfastBackupMissing'])
    })

    it('find one PodMonitor for each job that they select', () => {
      const jobs = ofKind(everything, 'PodMonitor').map(
        ({ spec }) => spec.podMetricsEndpoints[0].relabelings[0].replacement,
      )
      const selected = new Set(shipped.match(/(?<=job=~")[\w-]+(?=\.\*")/g))
      expect(jobs.sort()).toEqual([...selected].map((job) => `${job}/prod/db`).sort())
    })
  })

  describe.skipIf(!hasPromtool).each([
    ['in another namespace', { release: 'db', namespace: 'default' }],
    ['in the same namespace', { release: 'db-staging', namespace: 'prod' }],
  ])('with a second release %s (needs promtool)', (_, second) => {
    let production: MonitoredCluster
    let staging: MonitoredCluster

    /** Labels series as the release's PodMonitors do, and as kube-state-metrics labels that of its cron job. */
    function monitor(installation: { release: string; namespace: string }): MonitoredCluster {
      const resources = render(EVERYTHING, installation)
      const { metadata: cronJob } = ofKind(resources, 'CronJob')[0]
      const targets: Record<string, string>[] = ofKind(resources, 'PodMonitor').map(({ spec }) =>
        Object.fromEntries(
          spec.podMetricsEndpoints[0].relabelings.map((each: Resource) => [each.targetLabel, each.replacement]),
        ),
      )
      const labelsOf = (series: string): Record<string, string> => {
        if (series.startsWith('kube_')) return { cronjob: cronJob.name, namespace: cronJob.namespace }
        const ownJob = /job="(.*?)"/.exec(series)?.[1]
        const { job, ...labels } = targets.find((each) => ownJob?.startsWith(each.job!.split('/')[0]!)) ?? targets[0]!
        // Some cases tell their series apart by the job.
        return ownJob === undefined ? { ...labels, job: job! } : labels
      }
      return {
        name: `${installation.namespace}/${installation.release}`,
        rules: rulesOf(ofKind(resources, 'PrometheusRule')[0].spec),
        relabel(series) {
          const labels = Object.entries(labelsOf(series)).map(([name, value]) => `${name}="${value}"`)
          return series.replace('holdfast_cluster="default"', labels.join())
        },
      }
    }

    beforeAll(() => {
      production = monitor({ release: 'db', namespace: 'prod' })
      staging = monitor(second)
    })

    it('shares no resource with it', () => {
      const idOf = ({ kind, metadata }: Resource) => `${kind} ${metadata.namespace}/${metadata.name}`
      const taken = new Set(everything.map(idOf))
      expect(
        render(EVERYTHING, second)
          .map(idOf)
          .filter((id) => taken.has(id)),
      ).toEqual([])
    })

    it.each(rulesOf(parse(readDeployFile('monitoring/alerts.yaml'))).filter(isAboutOneCluster))(
      'fires $alert for the failing release alone',
      ({ alert }) => {
        const { status, output } = testIsolation(alert, production, staging)
        expect(status, output).toBe(0)
      },
    )

    const requests = (code: string, perMinute: number) => ({
      series: `holdfast_host_requests_total{holdfast_cluster="default",app="shop",type="cart",code="${code}"}`,
      values: `0+${perMinute}x30`,
    })

    it.each<[string, string, Series[], Series[]]>([
      [
        'is not scraped, while staging is healthy',
        'HoldfastNotScraped',
        [],
        [{ series: 'up{holdfast_cluster="default"}', values: '1x30' }],
      ],
      [
        'fails half of its requests, during a load test on staging',
        'HoldfastHostRequestsFailing',
        [requests('OK', 50), requests('UNAVAILABLE', 50)],
        [requests('OK', 100_000)],
      ],
    ])('alerts if production %s', (_title, alert, ofProduction, ofStaging) => {
      const input = [
        ...ofProduction.map((each) => ({ ...each, series: production.relabel(each.series) })),
        ...ofStaging.map((each) => ({ ...each, series: staging.relabel(each.series) })),
      ]
      const check = {
        expr: `count(ALERTS{alertname="${alert}",alertstate="firing"})`,
        eval_time: '20m',
        exp_samples: [{ labels: '{}', value: 1 }],
      }
      const test = { interval: '1m', input_series: input, promql_expr_test: [check] }
      const { status, output } = testRules([production.rules, staging.rules], [test])
      expect(status, output).toBe(0)
    })
  })

  describe('the resources of cert-manager and the Prometheus Operator (need the npm registry)', () => {
    const MODULES: Readonly<Record<string, string>> = {
      'cert-manager.io/v1': '@kubernetes-models/cert-manager',
      'monitoring.coreos.com/v1': '@kubernetes-models/prometheus-operator',
    }
    const custom = () => everything.filter(({ apiVersion }) => apiVersion in MODULES)

    /** Unlike the validators of these packages, the compiler also finds unknown fields. */
    function typeErrorsOf(resources: Resource[]): string[] {
      const lines = resources.map(
        (each, at) =>
          `const resource${at}: import('${MODULES[each.apiVersion]}/${each.apiVersion}').I${each.kind} = ${JSON.stringify(each)}`,
      )
      const file = join(folder, 'schemas/resources.mts')
      writeFileSync(file, lines.join('\n'))
      const options = { strict: true, module: ts.ModuleKind.NodeNext, skipLibCheck: true, types: [] }
      const errors = ts.getPreEmitDiagnostics(ts.createProgram([file], options))
      return errors.map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, '\n'))
    }

    beforeAll(() => {
      const prefix = join(folder, 'schemas')
      mkdirSync(prefix)
      const flags = ['--prefix', prefix, '--ignore-scripts', '--no-audit', '--engine-strict=false', '--prefer-offline']
      execFileSync('npm', ['install', ...flags, ...SCHEMA_PACKAGES], { stdio: 'pipe' })
    })

    it('match their schemas', () => {
      expect(new Set(custom().map(({ kind }) => kind))).toEqual(
        new Set(['Certificate', 'PodMonitor', 'PrometheusRule']),
      )
      expect(typeErrorsOf(custom())).toEqual([])
    })

    it('would not match with a misspelled field or value', () => {
      const text = JSON.stringify(custom()).replace('serverName', 'servername').replace('client auth', 'clientAuth')
      expect(typeErrorsOf(JSON.parse(text)).join('\n')).toMatch(/clientAuth.*servername|servername.*clientAuth/s)
    })
  })
})
