import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, vi } from 'vitest'
import { root } from '../conventions/project.js'
import { canUsePidNamespace } from '../support/pid-namespace.js'

const BOOT = join(root, 'test/kubernetes/boot.sh')
const BOOT_MS_MAX = 600_000

const PROGRAMS = [
  ...['kube-apiserver', 'kube-controller-manager', 'kube-scheduler', 'kubelet', 'kube-proxy', 'kubectl'],
  ...['etcd', 'coredns', 'containerd', 'runc', 'iptables', 'ip', 'nsenter', 'openssl'],
  ...['helm', 'traefik', 'rclone', 'curl', 'buildah', 'debootstrap', 'catatonit'],
]

/** Returns why this machine cannot run the cluster, or null. Whatever else its kernel lacks makes the boot fail. */
export function whyNoKubernetes(): string | null {
  if (!canUsePidNamespace) return 'it needs Linux, and root with the right to create namespaces'
  const env = { PATH: `${process.env.PATH}:/usr/sbin` }
  const missing = PROGRAMS.filter((name) => spawnSync('which', [name], { env }).status !== 0)
  if (!existsSync('/usr/lib/cni/bridge')) missing.push('the CNI plugins')
  if (missing.length > 0) return `it lacks ${missing.join(', ')}, which .ci/full installs`
  if (!existsSync('/proc/sys/net/bridge')) return 'its kernel has not loaded the module br_netfilter'
  return null
}

/** A Kubernetes of one machine, sealed in the namespaces that boot.sh makes. */
export class Cluster {
  readonly kubeconfig: string
  /** The logs of Kubernetes' programs, and those of all pods in `all-pods`. */
  readonly logs: string
  /** A command prefix that runs a program on the cluster's machine, which resolves its names and reaches its pods. */
  readonly login: readonly string[]
  readonly #boot: ChildProcess | null

  private constructor(folder: string, pid: number, boot: ChildProcess | null) {
    this.kubeconfig = join(folder, 'cluster/kubeconfig')
    this.logs = join(folder, 'cluster/log')
    this.#boot = boot
    const namespaces = ['--net', '--mount', `--pid=/proc/${pid}/ns/pid_for_children`]
    this.login = ['nsenter', `--target=${pid}`, ...namespaces, 'env', `--chdir=${folder}`]
  }

  /** Boots a cluster with the images in `folder`, unless boot.sh already runs one there. */
  static async open(folder: string): Promise<Cluster> {
    const running = findNamespaces(folder)
    if (running !== null) return new Cluster(folder, running, null)

    const boot = spawn(BOOT, [folder])
    let output = ''
    for (const stream of [boot.stdout, boot.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => {
        output += text
      })
    }
    const isReady = () => output.includes('Kubernetes is ready')
    await vi.waitUntil(() => isReady() || boot.exitCode !== null, { timeout: BOOT_MS_MAX, interval: 200 })
    expect(isReady(), `Kubernetes does not boot on this machine:\n${output}`).toBe(true)
    return new Cluster(folder, findNamespaces(folder)!, boot)
  }

  /** Ends the cluster and every program that was started in it, if this object has booted it. */
  async close(): Promise<void> {
    if (this.#boot === null || this.#boot.exitCode !== null) return
    this.#boot.stdin!.end()
    await once(this.#boot, 'exit')
  }
}

/** Returns the process that holds the cluster's namespaces. Its command line rules out that the id has been reused. */
function findNamespaces(folder: string): number | null {
  const readOrEmpty = (path: string) => (existsSync(path) ? readFileSync(path, 'utf8') : '')
  const pid = Number(readOrEmpty(join(folder, 'cluster/pid')))
  const command = readOrEmpty(`/proc/${pid}/cmdline`).split('\0')
  return command[0] === 'unshare' && command.includes(`FOLDER=${folder}`) ? pid : null
}
