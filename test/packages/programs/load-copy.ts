import { createRequire } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

export type Sdk = typeof import('holdfast') & typeof import('holdfast/app') & typeof import('holdfast/tables')

/** Imports a package as the code in `folder` would. */
export function importFrom<T>(folder: string, specifier: string): Promise<T> {
  const path = createRequire(join(folder, 'package.json')).resolve(specifier)
  return import(pathToFileURL(path).href)
}

/** Returns all exports of the copy of the SDK that the code in `folder` would use. */
export async function loadCopy(folder: string): Promise<Sdk> {
  const entries = ['holdfast', 'holdfast/app', 'holdfast/tables']
  const modules = await Promise.all(entries.map((entry) => importFrom(folder, entry)))
  return Object.assign({}, ...modules)
}
