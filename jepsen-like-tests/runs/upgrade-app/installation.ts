import { join } from 'node:path'
import type { Workflow } from '../../../src/app/index.js'
import type { Table } from '../../../src/client/tables/index.js'
import { type Build, THIS_BUILD } from '../../cluster/builds.js'
import { type Checkout, checkOut } from '../../cluster/projects.js'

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

export interface Installation extends Checkout<Definitions> {
  /** The module that is deployed and hosted with this build. */
  readonly entry: 'app.js' | 'next.js'
}

export async function install(build: Build, folder: string, entry: Installation['entry']): Promise<Installation> {
  return { ...(await checkOut<Definitions>({ source: PROJECT, build, folder, entry })), entry }
}
