import type { Holdfast } from '../../../../src/client/types.js'
import { updateEnv } from '../../../../src/platform/deploy/operations.js'
import type { EnvValue } from '../../../../src/platform/deploy/rows.js'
import type { Program } from '../../../sim/serverless/machine.js'
import { SETTINGS } from '../../../sim/serverless/model.js'
import { APP, Platform } from '../../../sim/serverless/platform.js'
import { openWork, Provider, shop } from './shop.js'

export const HOSTINGS = ['deployed', 'self-hosted'] as const
export type Hosting = (typeof HOSTINGS)[number]

/** A simulated cluster that can run the shop. */
export class Site extends Platform {
  readonly provider = new Provider()
  /** The key that the release's top-level code has seen, each time that it ran. */
  readonly loadedWith: string[] = []
  readonly program: Program = {
    settings: { ...SETTINGS, minHosts: 1 },
    load: ({ env }) => {
      this.loadedWith.push(textOf(env.KEY!))
      return shop(this.provider, textOf(env.KEY!))
    },
  }

  override async programOf(): Promise<Program> {
    return this.program
  }

  async startHosting(hosting: Hosting): Promise<void> {
    if (hosting === 'deployed') await this.addMachine()
    else await this.hosts.add('host', { name: APP, modules: shop(this.provider, 'live') })
  }

  /** Runs the shop with the secret `live`, and leaves its work pending. */
  async openShop(hosting: Hosting): Promise<void> {
    this.provider.isDown = true
    await this.startHosting(hosting)
    if (hosting === 'deployed') {
      await updateEnv(this.context(), { KEY: { secret: 'live' } })
      await this.deploy(this.program)
    }
    await openWork(await this.addCaller())
    await this.sleep(1_000)
  }

  /** Kills all processes of the app, and forgets what they have done. */
  killApp(): void {
    for (const machine of this.machines) machine.crash()
    for (const host of this.hosts.all) host.crash()
    this.provider.isDown = false
    this.provider.calls.length = 0
    this.loadedWith.length = 0
  }
}

export async function readAllRows(db: Holdfast) {
  const rows = []
  for await (const row of db.scan<Uint8Array>({ includeInternal: true, keyType: 'all', raw: true })) rows.push(row)
  return rows
}

function textOf(stored: EnvValue): string {
  return 'secret' in stored ? stored.secret : stored.value
}
