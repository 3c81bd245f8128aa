/** Runs the templates of the old version, as its own tool has deployed them, on the runners of the new one. */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Build } from '../../cluster/builds.js'
import type { Environment } from '../../cluster/environment.js'
import type { Project } from './project.js'

/** These need packages of their own, and a build. */
const SKIPPED = ['auction', 'chat']

export interface Template {
  /** Also the name of its app. */
  readonly name: string
  /** The path of the module to deploy. */
  readonly entry: string
}

export async function listTemplates({ root }: Build): Promise<Template[]> {
  const { TEMPLATES } = await import(pathToFileURL(join(root, 'dist/cli/new/templates.js')).href)
  return Object.entries<{ folder: string; entry: string }>(TEMPLATES)
    .filter(([name]) => !SKIPPED.includes(name))
    .map(([name, { folder, entry }]) => ({ name: `template-${name}`, entry: join(root, folder, entry) }))
}

/** Deploys each template, and stops it, so that it takes no processor time from the test. */
export async function deployTemplates(environment: Environment, old: Project, templates: readonly Template[]) {
  for (const { name, entry } of templates) {
    await environment.cli(old, ['deploy', entry, '--app', name, '--min-healthy-time', '0'])
    await environment.cli(old, ['app', 'stop', name])
  }
}

/** `app start` fails unless a host of the stored release starts. */
export async function startTemplates(environment: Environment, next: Project, templates: readonly Template[]) {
  for (const { name } of templates) {
    await environment.cli(next, ['app', 'finalize-upgrade', name])
    await environment.cli(next, ['app', 'start', name])
    await environment.cli(next, ['app', 'check', name])
    await environment.cli(next, ['app', 'stop', name])
  }
}
