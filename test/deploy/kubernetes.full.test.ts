// Follows the guide's Kubernetes commands against a real API server. There is no kubelet, so no pod starts.
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { holdfast } from '../cli/cli-process.js'
import { root } from '../conventions/project.js'
import { freePort, ServerFixture } from '../server/support.js'
import { WAIT } from '../support/wait.js'
import { readDeployFile } from './manifests.js'

const hasKubernetes = ['kube-apiserver', 'kubectl', 'etcd'].every((name) => !spawnSync(name, ['--help']).error)

/** The other commands of the guide need a running cluster. */
const OFFLINE_COMMAND = /^(PODS=|kubectl (?!exec)|holdfast (cert create|\w+ create-key))/

const WORKLOADS = [
  ['statefulset/holdfast', '.spec.template'],
  ['statefulset/holdfast-runner', '.spec.template'],
  ['deployment/holdfast-backup-follow', '.spec.template'],
  ['cronjob/holdfast-backup', '.spec.jobTemplate.spec.template'],
]

const fixture = new ServerFixture()
let folder: string

function sh(script: string, input = ''): string {
  const prelude = `
    holdfast() { '${process.execPath}' '${holdfast}' "$@"; }
    kubectl() { command kubectl --kubeconfig kubeconfig --cache-dir cache --warnings-as-errors "$@"; }
  `
  return execFileSync('bash', ['-ec', prelude + script], { cwd: folder, input, encoding: 'utf8', stdio: 'pipe' })
}

function startProgram(name: string, flags: Readonly<Record<string, string | number>>): void {
  const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)
  const child = spawn(name, args, { cwd: folder, stdio: 'ignore' })
  const exited = once(child, 'exit')
  fixture.onCleanup(async () => {
    child.kill('SIGKILL')
    await exited
  })
}

async function startApiServer(): Promise<void> {
  const etcd = `http://127.0.0.1:${await freePort()}`
  const etcdPeers = `http://127.0.0.1:${await freePort()}`
  startProgram('etcd', { 'listen-client-urls': etcd, 'advertise-client-urls': etcd, 'listen-peer-urls': etcdPeers })

  const port = await freePort()
  const token = randomUUID()
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
  writeFileSync(join(folder, 'accounts.key'), privateKey.export({ type: 'pkcs1', format: 'pem' }))
  writeFileSync(join(folder, 'tokens.csv'), `${token},admin,admin,system:masters\n`)
  startProgram('kube-apiserver', {
    'etcd-servers': etcd,
    'bind-address': '127.0.0.1',
    'advertise-address': '127.0.0.1',
    'endpoint-reconciler-type': 'none',
    'secure-port': port,
    'cert-dir': 'api',
    'token-auth-file': 'tokens.csv',
    'service-account-issuer': 'test',
    'service-account-key-file': 'accounts.key',
    'service-account-signing-key-file': 'accounts.key',
  })
  sh(`
    kubectl config set-cluster test --server https://127.0.0.1:${port} --certificate-authority api/apiserver.crt
    kubectl config set-credentials admin --token ${token}
    kubectl config set-context test --cluster test --user admin
    kubectl config use-context test
  `)
  await vi.waitFor(() => sh('kubectl get --raw /readyz'), { ...WAIT, interval: 1_000 })
}

function followGuide(): void {
  symlinkSync(join(root, 'deploy'), join(folder, 'deploy'))
  writeFileSync(join(folder, 'backup.env'), 'BACKUP_LOCATION=s3://backups/first\n')
  const guide = readDeployFile('../docs/guides/deploy.md')
  const lines = guide.slice(guide.indexOf('\n## Kubernetes\n')).split('\n')
  sh(lines.filter((line) => OFFLINE_COMMAND.test(line)).join('\n'))
}

describe.skipIf(!hasKubernetes)('the Kubernetes manifests (need kube-apiserver, kubectl and etcd)', () => {
  beforeAll(async () => {
    folder = await fixture.folder()
    await startApiServer()
    followGuide()
  })
  afterAll(() => fixture.clear())

  it('meet the restricted Pod Security Standard', () => {
    sh('kubectl create namespace strict')
    sh('kubectl label namespace strict pod-security.kubernetes.io/warn=restricted')
    const manifests = sh('kubectl kustomize deploy/kubernetes').replaceAll('namespace: holdfast', 'namespace: strict')
    expect(sh('kubectl apply -f -', manifests)).toContain('statefulset.apps/holdfast-runner created')
  })

  it('include an autoscaler that the server accepts', () => {
    expect(sh('kubectl apply -f deploy/kubernetes/runner-autoscaler.yaml')).toContain('holdfast-runner created')
  })

  it.each(WORKLOADS)('%s needs only secrets that the guide creates', (workload, template) => {
    const paths = ['secretName', 'secretRef.name', 'secretKeyRef.name'].map((field) => `{${template}..${field}}`)
    const needed = sh(`kubectl get ${workload} -o 'jsonpath=${paths.join(' ')}'`).match(/\S+/g)
    const created = sh('kubectl get secrets -o jsonpath={.items[*].metadata.name}').split(' ')
    expect(needed).not.toBeNull()
    expect(created).toEqual(expect.arrayContaining(needed!))
  })

  it('would be refused with a misspelled field', () => {
    const misspelled = readDeployFile('kubernetes/runner.yaml').replace('readinessProbe', 'readynessProbe')
    expect(() => sh('kubectl apply --dry-run=server -f -', misspelled)).toThrow(/unknown field.*readynessProbe/)
  })
})
