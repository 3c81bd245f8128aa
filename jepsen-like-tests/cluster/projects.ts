import { cp, mkdir, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Build } from './builds.js'

/** A copy of a user's project, with one build of Holdfast installed in it. */
export interface Checkout<Definitions = unknown> {
  readonly build: Build
  readonly folder: string
  /** The exports of the project's entry module. */
  readonly definitions: Definitions
}

interface CheckoutOptions {
  /** The folder to copy. */
  readonly source: string
  readonly build: Build
  readonly folder: string
  readonly entry: string
}

export async function checkOut<Definitions>(options: CheckoutOptions): Promise<Checkout<Definitions>> {
  const { source, build, folder, entry } = options
  await cp(source, folder, { recursive: true })
  await writeFile(join(folder, 'package.json'), JSON.stringify({ type: 'module' }))
  await mkdir(join(folder, 'node_modules'))
  await symlink(build.root, join(folder, 'node_modules/holdfast'))
  return { build, folder, definitions: await import(pathToFileURL(join(folder, entry)).href) }
}
