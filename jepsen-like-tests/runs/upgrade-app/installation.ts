import { cp, mkdir, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Workflow } from '../../../src/app/index.js'
import type { Table } from '../../../src/client/tables/index.js'
import { type Build, THIS_BUILD } from '../../cluster/builds.js'

const PROJECT = join(THIS_BUILD.root, 'jepsen-like-tests/runs/upgrade-app/project')

export interface Customer {
  readonly id: string
  readonly email: string
  readonly city: string
}

/** The exports of the project's entry module. */
export type Definitions = Readonly<Record<string, Workflow<unknown>>> & {
  readonly customers: Table<Customer, ['id'], { byEmail: { on: ['email']; unique: true }; byCity: { on: ['city'] } }>
}

/** A copy of the user's project, with one build of Holdfast installed in it. */
export interface Installation {
  readonly build: Build
  /** The module that is deployed and hosted with this build. */
  readonly entry: 'app.js' | 'next.js'
  readonly folder: string
  readonly definitions: Definitions
}

export async function install(build: Build, folder: string, entry: Installation['entry']): Promise<Installation> {
  await cp(PROJECT, folder, { recursive: true })
  await writeFile(join(folder, 'package.json'), JSON.stringify({ type: 'module' }))
  await mkdir(join(folder, 'node_modules'))
  await symlink(build.root, join(folder, 'node_modules/holdfast'))
  return { build, entry, folder, definitions: await import(pathToFileURL(join(folder, entry)).href) }
}
