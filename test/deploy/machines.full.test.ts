// Follows docs/guides/production.md on machines with real systemd, and then breaks their network while visitors use the
// app. The tests are independent of each other, so `-t` can select any of them.
//
// Five Debian machines boot under `systemd-nspawn`, each in its own network namespace. The test runs the page's
// commands on the packed packages, with Debian's HAProxy and Certbot, behind firewalls that open only the page's ports.
// Pebble stands in for Let's Encrypt, and downloads happen once, on the disk from which all machines start. The test
// then injects faults under visitors' commands, sockets and workflows, and checks every answer against a model, which
// must also catch a planted bug.
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { allPacketsOf, FAULTS, type Fault, ROLLING_REBOOT, visitDuring } from './machines/faults.js'
import { canBootMachines } from './machines/rack.js'
import { LOGS, PUBLIC_CA, Site, step } from './machines/site.js'
import type { Report } from './machines/visitors.js'

const SETUP_TIMEOUT_MS = 1_800_000
/** This catches a wait for TCP's own timeouts, and allows for five machines on two cores. Simulations check the targets. */
const PAUSE_MS_MAX = 20_000
/** A step that a silent machine may still be running is repeated only after the default `taskLivenessTimeout`. */
const LOST_STEP_MS = 30_000
const RARELY = { interval: 1_000 }

let site: Site

async function visitAndPrint(fault: Fault): Promise<Report> {
  const report = await visitDuring(site, fault)
  const seconds = (ms: number) => `${(ms / 1_000).toFixed(1)} s`
  const pauses = Object.entries(report.pausesBeforeRepairMs).map(([kind, ms]) => `${kind} ${seconds(ms)}`)
  const longest = `${seconds(Math.max(...Object.values(report.pausesMs)))} at most including the repair`
  const failed = `${report.failures.length} of ${report.requests} requests failed`
  process.stdout.write(`${fault.name}: ${pauses.join(', ')}; ${longest}; ${failed}\n`)
  return report
}

/** Changes the installed code on all machines, and restarts the runners. */
async function replaceInPackages({ text, replacement }: { text: string; replacement: string }): Promise<void> {
  const files = `$(grep -rl '${text}' /opt/holdfast/runner/lib/node_modules/holdfast*/dist)`
  const script = `sed -i 's/${text}/${replacement}/g' ${files}; systemctl restart holdfast-runner`
  await Promise.all(site.machines.map((machine) => machine.run(script)))
}

describe.skipIf(!canBootMachines)(
  'three machines with real systemd (needs root, systemd-nspawn, debootstrap and nft)',
  () => {
    beforeAll(async () => {
      site = await Site.create()
    }, SETUP_TIMEOUT_MS)
    afterAll(() => site?.close())
    afterEach(async ({ task }) => {
      if (task.result?.state === 'fail') console.error(`${LOGS} has the commands and journals of all machines`)
      await site.rack.stopDropping()
    })

    describe('the installation', () => {
      it('redirects plain HTTP, and ignores an address that a visitor claims', async () => {
        const curl = `curl -sS --location --cacert ${PUBLIC_CA} --header 'X-Forwarded-For: 192.0.2.1'`
        const output = await site.operator.run(`${curl} -w ' %{scheme}' http://shop.example.com/counter/new/count`)
        expect(output).toMatch(/^0\s+https$/i)
      })

      it.each(['/etc/holdfast/certs/tls.key', '/var/lib/holdfast', '/root/node-db/tls.key'])(
        'hides %s from apps',
        async (path) => {
          const output = await site.machines[0]!.run(`ls ${path}; ! runuser -u holdfast-runner cat ${path}`)
          expect(output).toContain('Permission denied')
        },
      )

      it('refuses to install an app that the runner would not run', async () => {
        const install = step('3. Start the machines').command('install.sh', { shop: 'blog' })
        const output = await site.machines[0]!.run(`cp -r host-shop host-blog; ! ${install}`)
        expect(output).toContain('this runner does not run blog')
      })

      it('takes encrypted backups', async ({ onTestFinished }) => {
        const commands = step('6. Start the backups')
        const machine = site.machines[0]!
        await site.operator.run(commands.block('user grant'))
        await machine.run('install -d -o holdfast /mnt/backups')
        await machine.run(commands.block('systemctl'))
        onTestFinished(async () => {
          await machine.run('systemctl disable --now holdfast-backup.timer holdfast-backup-follow')
        })
        await machine.run('systemctl start holdfast-backup; systemctl is-active holdfast-backup-follow')
        const list = 'holdfast backup list /mnt/backups/first --json --backup-key backup.key'
        expect(JSON.parse(await machine.run(list)).restorable).not.toHaveLength(0)
      })

      it('renews certificates without a failed request', async () => {
        const addresses = ['10.0.0.2:7800', '10.0.0.3:7900', 'shop.example.com:443']
        const serialAt = (address: string) =>
          site.balancer.run(
            `(timeout 10 openssl s_client -connect ${address} 2>&1 || true) | openssl x509 -noout -serial`,
          )
        const renew = async () => {
          const before = await Promise.all(addresses.map(serialAt))
          await site.operator.run('holdfast cert renew certs')
          await site.operator.run(step('2. Create the keys').command('scp'))
          for (const machine of site.machines) await machine.run(step('3. Start the machines').command('install.sh'))
          await site.balancer.run('certbot renew --force-renewal --no-random-sleep-on-renew')
          for (const [at, address] of addresses.entries())
            await expect.poll(() => serialAt(address), RARELY).not.toBe(before[at])
        }
        const report = await visitAndPrint({ name: 'certificates are renewed', inject: renew })
        expect(report).toMatchObject({ failures: [], violations: [] })
      })

      it('fails no request while the services move to another folder, as in an upgrade', async () => {
        const commands = step('Upgrading')
        const upgrade = async () => {
          for (const machine of site.machines) await machine.run('cp -a /opt/holdfast/node/. /opt/holdfast/next')
          for (const link of ['/opt/holdfast/node', '/opt/holdfast/runner']) {
            for (const [at, machine] of site.machines.entries())
              await machine.run(commands.block(link, { 'X.Y.Z': 'next', '10.0.0.1': `10.0.0.${at + 1}` }))
          }
        }
        const report = await visitAndPrint({ name: 'Holdfast is upgraded', inject: upgrade })
        expect(report).toMatchObject({ failures: [], violations: [] })
        expect(await site.machines[0]!.run('pgrep --list-full --full child/main')).toContain('/opt/holdfast/next/')
      })

      it('fails no request while each machine is rebooted in turn', async () => {
        expect(await visitAndPrint(ROLLING_REBOOT)).toMatchObject({ failures: [], violations: [] })
      })
    })

    it.each(FAULTS.map((fault) => [fault.name, fault] as const))('serves correctly while %s', async (_, fault) => {
      const { violations, pausesMs } = await visitAndPrint(fault)
      expect(violations).toEqual([])
      expect(Math.max(pausesMs.http, pausesMs.socket)).toBeLessThan(PAUSE_MS_MAX + (fault.toleratedMs ?? 0))
      expect(pausesMs.workflow).toBeLessThan(PAUSE_MS_MAX + LOST_STEP_MS)
    })

    it('fails the model with a planted bug: a gateway that ignores idempotency keys', async ({ onTestFinished }) => {
      await replaceInPackages({ text: '"idempotency-key"', replacement: '"planted-bug"' })
      onTestFinished(() => replaceInPackages({ text: '"planted-bug"', replacement: '"idempotency-key"' }))
      const loseResponses = async () => {
        await site.rack.drop('tcp sport { 7800, 7900 }')
        await expect.poll(() => site.machinesInService(), RARELY).toEqual([])
        await site.rack.stopDropping()
      }
      const { violations } = await visitDuring(site, { name: 'responses are lost', inject: loseResponses })
      expect(violations).not.toEqual([])
    })

    describe('the cluster', () => {
      it('gives visitors a prompt 503 while the whole store is down', async () => {
        await site.waitUntilHealthy()
        await site.rack.drop('tcp dport 7500')
        await expect.poll(() => site.machinesInService(), RARELY).toEqual([])
        const startMs = performance.now()
        expect(await site.statusOf('/counter/new/count')).toBe(503)
        expect(performance.now() - startMs).toBeLessThan(5_000)
      })

      it('shows in the status if the ports of hosts are closed', async () => {
        await site.waitUntilHealthy()
        await site.rack.drop('tcp dport 7100-7399')
        await expect.poll(() => site.appStatus(), RARELY).toHaveProperty('state', 'unreachable')
      })

      it('keeps neither a command, a script nor a node from exiting while a machine is silent', async () => {
        const script = `import('holdfast').then(async ({ connect }) => {
        const db = await connect()
        await db.put('greeting', 'hello')
        await db.close()
      })`
        await site.waitUntilHealthy()
        await site.rack.drop(...allPacketsOf(site.machines[0]!))
        await site.operator.run(`env --chdir=shop timeout 20 node --eval "${script}"`)
        expect(await site.operator.run('timeout 20 holdfast get greeting')).toContain('hello')
        const restart = 'systemctl stop holdfast; systemctl show --property Result holdfast; systemctl start holdfast'
        expect(await site.machines[1]!.run(restart)).toBe('Result=success')
      })

      it('lets a deploy of 3 MB through at 2 Mbit/s', async ({ onTestFinished }) => {
        const { rack, operator } = site
        await site.waitUntilHealthy()
        await operator.run('head --bytes 3M /dev/urandom > shop/catalog.bin')
        await rack.terminal.run('tc -n operator qdisc add dev eth0 root tbf rate 2mbit burst 16kb latency 200ms')
        onTestFinished(async () => {
          await rack.terminal.run('tc -n operator qdisc delete dev eth0 root')
        })
        expect(await operator.run(step('4. Deploy the app').command('holdfast deploy'))).toContain('is active')
        const [, sent] = /Sent (\d+)/.exec(await rack.terminal.run('tc -n operator -stats qdisc show dev eth0'))!
        expect(Number(sent)).toBeGreaterThan(3_000_000)
      })

      it('lets an idle app sleep despite the health checks, and wakes it for a visitor', async ({ onTestFinished }) => {
        const deploy = step('4. Deploy the app').command('holdfast deploy')
        await site.waitUntilHealthy()
        await site.operator.run(`sed "s/trustedProxies/idleTimeout: '5s', &/" shop/app.ts > shop/sleepy.ts`)
        await site.operator.run(deploy.replace('app.ts', 'sleepy.ts'))
        onTestFinished(async () => {
          await site.operator.run(deploy)
        })
        await expect.poll(() => site.appStatus(), RARELY).toMatchObject({ state: 'asleep', hosts: [] })
        expect(await site.statusOf('/counter/new/count')).toBe(200)
      })
    })
  },
)
