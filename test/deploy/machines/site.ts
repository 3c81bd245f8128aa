/**
 * Three machines, a balancer and an operator's machine, set up with the commands of docs/guides/production.md. It needs no
 * test runner, so a script can try faults of its own:
 *
 *     const site = await Site.create()
 *     try {
 *       const visitors = await Visitors.start(site)
 *       await site.rack.drop('ip saddr 10.0.0.1 tcp dport 7500')
 *       await visitors.waitUntilServed()
 *       console.log(await visitors.finish(), await site.operator.run('holdfast app status shop'))
 *     } finally {
 *       await site.close()
 *     }
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'vitest'
import type { AppStatus } from '../../../src/platform/deploy/types.js'
import { root } from '../../conventions/project.js'
import { guide } from '../lifecycle/guides.js'
import { eventually } from './eventually.js'
import { buildMachineImage, INSTALL_COMMANDS, WORK_FOLDER } from './image.js'
import { CHECKOUT, type Machine, Rack } from './rack.js'

/** In the order of their addresses, which start at 10.0.0.1. */
const NAMES = ['machine-1', 'machine-2', 'machine-3', 'balancer', 'operator']
/** The addresses behind the words in the guide's table of ports. */
const SOURCES: Record<string, string> = {
  'the three machines': '10.0.0.1-10.0.0.3',
  'the load balancer': '10.0.0.4',
  'your machine': '10.0.0.5',
  'your machine, and monitoring': '10.0.0.5',
  anywhere: '0.0.0.0/0',
}
/** The file on the operator's machine that has the root of the public certificate. */
export const PUBLIC_CA = '/root/public-ca.crt'

export const step = (heading: string) => guide('production', heading)

/** The three machines, by what they do at present. */
export interface Roles {
  /** Has the app's oldest host. */
  readonly first: Machine
  readonly second: Machine
  /** Has no host, and so passes its connections to the other two. */
  readonly spare: Machine
}

interface SiteApp {
  /** A shell pattern for the app's files in this checkout, one of which is `app.ts`. */
  readonly files: string
  /** A path that anybody can get. */
  readonly probePath: string
}

interface SiteOptions {
  readonly app?: SiteApp
  readonly logs?: string
  /** A folder that `buildMachineImage` has filled, which saves a minute. */
  readonly builtImage?: string
}

const COUNTERS: SiteApp = { files: 'test/deploy/machines/app.ts', probePath: '/counter/wake/count' }
export const LOGS = join(root, 'dist/machines-logs')

export class Site {
  readonly rack: Rack
  readonly machines: readonly Machine[]
  readonly balancer: Machine
  /** Its `holdfast` commands run as root of the cluster. The visitors are here too. */
  readonly operator: Machine
  readonly #app: SiteApp

  private constructor(rack: Rack, all: readonly Machine[], app: SiteApp) {
    this.#app = app
    this.rack = rack
    this.machines = all.slice(0, 3)
    this.balancer = all[3]!
    this.operator = all[4]!
  }

  /** Resolves once the app is served. */
  static async create({ app = COUNTERS, logs = LOGS, builtImage }: SiteOptions = {}): Promise<Site> {
    const rack = await Rack.create({ folder: mkdtempSync(join(tmpdir(), 'holdfast-machines-')), logs })
    try {
      const image = builtImage ?? join(rack.folder, 'image')
      if (builtImage === undefined) await buildMachineImage(image)
      const all = await Promise.all(NAMES.map((name, at) => rack.add({ name, address: `10.0.0.${at + 1}`, image })))
      const site = new Site(rack, all, app)
      await site.#openPorts()
      await site.#startCluster()
      await site.#startBalancer()
      return site
    } catch (error) {
      await remove(rack)
      throw error
    }
  }

  async appStatus(): Promise<AppStatus> {
    return JSON.parse(await this.operator.run('holdfast app status shop --json'))
  }

  /** Requests a path of the app as a visitor, and returns the status code. */
  async statusOf(path: string): Promise<number> {
    const curl = `curl -sS --max-time 60 --cacert ${PUBLIC_CA} --output /dev/null --write-out '%{http_code}'`
    return Number(await this.operator.run(`${curl} https://shop.example.com${path}`))
  }

  /** Returns the machines to which the balancer sends requests. */
  async machinesInService(): Promise<string[]> {
    const relay = "process.stdin.pipe(net.connect('/run/haproxy/admin.sock')).pipe(process.stdout)"
    const table = await this.balancer.run(`echo 'show stat' | node --eval "${relay}"`)
    return [...table.matchAll(/^runners,(machine-\d),.*?,UP\b/gm)].map(([, name]) => name!)
  }

  /** Waits until the balancer uses all machines, all nodes are ready, and the app has hosts on two of them. */
  waitUntilHealthy(): Promise<Roles> {
    const check = async () => {
      expect(await this.machinesInService()).toHaveLength(3)
      for (const { address } of this.machines)
        await this.operator.run(
          `curl -fsS --max-time 5 --cacert ${WORK_FOLDER}/certs/client/ca.crt https://${address}:7600/readyz`,
        )
      expect(await this.statusOf(this.#app.probePath)).toBe(200)
      const status = await this.appStatus()
      expect(status).toMatchObject({ state: 'awake', hosts: [{ phase: 'ready' }, { phase: 'ready' }] })
      const used = status.hosts.map(({ runner }) => this.machines.find(({ name }) => runner.startsWith(name))!)
      const unused = this.machines.filter((machine) => !used.includes(machine))
      expect(unused).toHaveLength(1)
      return { first: used[0]!, second: used[1]!, spare: unused[0]! }
    }
    // If the shared cores were busy, the app has a third host, which stops only after a quiet minute.
    return eventually(check, { intervalMs: 2_000, timeoutMs: 180_000 })
  }

  close(): Promise<void> {
    return remove(this.rack)
  }

  /** Gives the machines a stateful firewall, which admits only what the guide lists. */
  async #openPorts(): Promise<void> {
    const rows = [...step('1. Open the ports').text.matchAll(/^\| (.+) \| (\d.*) \| (.+) \|$/gm)]
    for (const machine of [...this.machines, this.balancer]) {
      const own = rows.filter(
        ([, on]) => on === (machine === this.balancer ? 'the load balancer' : 'the three machines'),
      )
      const openings = own.map(([, , ports, from]) => `ip saddr ${SOURCES[from!]} tcp dport { ${ports} }`)
      const accepted = ['iif lo', 'ct state established,related', ...openings]
      await machine.nft(
        'add table ip firewall',
        'add chain ip firewall input { type filter hook input priority 0; policy drop; }',
        ...accepted.map((match) => `add rule ip firewall input ${match} accept`),
      )
    }
  }

  async #startCluster(): Promise<void> {
    const [onOperator, onMachines] = INSTALL_COMMANDS.map((command) => ({ [command]: '' }))
    await this.operator.run(`cd ${WORK_FOLDER}`)
    await this.operator.run(`cp ${CHECKOUT}/${this.#app.files} shop`)
    await this.operator.run(step('2. Create the keys').block('cert create', onOperator))
    const install = step('3. Start the machines').block('install.sh', onMachines)
    await Promise.all(this.machines.map((machine) => machine.run(install)))
    await this.operator.run(step('4. Deploy the app').block('holdfast init'))
  }

  async #startBalancer(): Promise<void> {
    const commands = step('5. Start the load balancer')
    await this.balancer.run(`
      systemd-run --setenv PEBBLE_VA_NOSLEEP=1 --setenv PEBBLE_WFE_NONCEREJECT=0 pebble -config /etc/pebble.json
      curl -sS --insecure --retry 10 --retry-connrefused --output ${PUBLIC_CA} https://127.0.0.1:15000/roots/0`)
    await this.operator.run(`scp ${this.balancer.address}:${PUBLIC_CA} ${PUBLIC_CA}`)
    await this.operator.run(commands.block('scp'))
    await this.balancer.run(commands.block('certbot'))
    await this.waitUntilHealthy()
  }
}

async function remove(rack: Rack): Promise<void> {
  await rack.close()
  rmSync(rack.folder, { recursive: true, maxRetries: 5 })
}
