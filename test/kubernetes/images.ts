// Builds what the guide's commands start from: the images, under the guide's names, and a project to deploy.
import { cpSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { holdfast } from '../cli/cli-process.js'
import { root } from '../conventions/project.js'
import { outputOf } from '../deploy/image/base.js'
import { ImageBuilder } from '../deploy/image/image.js'
import { replaceIn } from '../deploy/lifecycle/guides.js'

/** The guide upgrades to the second name. It is the same image, so that the test needs only one build. */
export const SERVER_IMAGES = ['registry.example.org/holdfast:0.9.0', 'registry.example.org/holdfast:0.9.1'] as const

/** Fills `folder` with the project `shop` and the archives in `images`, except for those that it has already. */
export async function prepareImages(folder: string): Promise<void> {
  const project = join(folder, 'shop')
  if (!existsSync(project)) await createProject(project)

  const recipes: Record<string, (builder: ImageBuilder) => Promise<void>> = {
    'localhost/pause:latest': buildPause,
    [SERVER_IMAGES[0]]: (builder) => builder.build('next', join(root, 'deploy/Dockerfile'), root),
    'registry.example.org/game:1': (builder) => buildOwnHosts(builder, project, join(folder, 'build/game')),
  }
  const archiveOf = (name: string) => join(folder, 'images', `${/(\w+):/.exec(name)![1]}.tar`)
  const missing = Object.entries(recipes).filter(([name]) => !existsSync(archiveOf(name)))
  if (missing.length === 0) return

  const scratch = join(folder, 'build')
  rmSync(scratch, { recursive: true, force: true })
  mkdirSync(scratch)
  mkdirSync(join(folder, 'images'), { recursive: true })
  const builder = await ImageBuilder.create(scratch)
  for (const [name, build] of missing) {
    await build(builder)
    const partial = join(scratch, 'image.tar')
    await builder.buildah('push', 'next', `docker-archive:${partial}:${name}`)
    renameSync(partial, archiveOf(name))
  }
  rmSync(scratch, { recursive: true })
}

/** The minimal template, with any number of counters, and a route that tells visitors their address. */
async function createProject(project: string): Promise<void> {
  await outputOf(process.execPath, holdfast, 'new', project)
  await outputOf('npm', 'install', '--prefer-offline', '--no-audit', '--prefix', project, 'prom-client')
  const file = join(project, 'app.ts')
  const route = 'fetch: (_, { address }) => new Response(address),'
  const edits = { '  assets:': `  ${route}\n  assets:`, "({ id }) => id === 'clicks'": "'everybody'" }
  writeFileSync(file, replaceIn(readFileSync(file, 'utf8'), edits))
}

/** Each pod has a process that only keeps its namespaces. */
async function buildPause(builder: ImageBuilder): Promise<void> {
  const container = await builder.buildah('from', 'scratch')
  await builder.buildah('copy', container, await outputOf('which', 'catatonit'), '/catatonit')
  await builder.buildah('config', '--user=65535', '--entrypoint=["/catatonit", "-P"]', container)
  await builder.buildah('commit', '--rm', container, 'next')
}

async function buildOwnHosts(builder: ImageBuilder, project: string, context: string): Promise<void> {
  cpSync(project, context, { recursive: true, filter: (path) => !path.endsWith('node_modules') })
  cpSync(join(root, 'deploy/helm/own-hosts'), context, { recursive: true })
  await builder.build('next', join(context, 'Dockerfile'), context)
}
