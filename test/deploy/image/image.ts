import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../../conventions/project.js'
import { canUsePidNamespace } from '../../support/pid-namespace.js'
import { installBase, outputOf } from './base.js'

const SYSTEM_CERTIFICATES = '/etc/ssl/certs/ca-certificates.crt'

/** Building and running the image needs root and these programs, but no container engine. */
export const canBuildImage = canUsePidNamespace && spawnSync('which', ['buildah', 'debootstrap', 'ip']).status === 0

export interface Image {
  readonly rootfs: string
  readonly entrypoint: readonly string[]
  readonly command: readonly string[]
  /** The options with which `buildah` finds `container`. */
  readonly storage: readonly string[]
  readonly container: string
}

/** Returns the arguments with which `buildah` runs a program with the image's user, environment and directory. */
export function runArguments(image: Image, options: readonly string[], program: readonly string[]): string[] {
  return [...image.storage, 'run', '--isolation=chroot', '--no-hosts', ...options, image.container, '--', ...program]
}

/** Buildah, with a stand-in for the official Node.js image. It keeps all images and containers in a folder. */
export class ImageBuilder {
  /** The options with which `buildah` finds the images. */
  readonly storage: readonly string[]
  readonly #npmOptions: readonly string[]

  private constructor(folder: string, npmOptions: readonly string[]) {
    // The vfs driver and chroot isolation also work where the tests themselves run in a container.
    this.storage = ['--storage-driver=vfs', `--root=${folder}/storage`, `--runroot=${folder}/run`]
    this.#npmOptions = npmOptions
  }

  static async create(folder: string): Promise<ImageBuilder> {
    const builder = new ImageBuilder(folder, await mountNpmSettings(folder))
    const base = await builder.buildah('from', 'scratch')
    await installBase(await builder.buildah('mount', base))
    await builder.buildah('config', '--env=PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin', base)
    await builder.buildah('commit', '--rm', base, 'base')
    return builder
  }

  buildah(...args: string[]): Promise<string> {
    return outputOf('buildah', ...this.storage, ...args)
  }

  /** Builds a Dockerfile whose argument `BASE` names the Node.js image. */
  async build(tag: string, file: string, context: string): Promise<void> {
    const options = ['--isolation=chroot', '--pull-never', '--build-arg=BASE=localhost/base', ...this.#npmOptions]
    await this.buildah('bud', ...options, `--tag=${tag}`, `--file=${file}`, context)
  }
}

/** Builds deploy/Dockerfile, and keeps all images and containers in `folder`. */
export async function buildImage(folder: string): Promise<Image> {
  const builder = await ImageBuilder.create(folder)
  await builder.build('holdfast', join(root, 'deploy/Dockerfile'), root)

  // All programs share one container, because vfs copies the whole image for each.
  const container = await builder.buildah('from', '--pull-never', 'localhost/holdfast')
  const { config } = JSON.parse(await builder.buildah('inspect', container)).OCIv1
  return {
    rootfs: await builder.buildah('mount', container),
    entrypoint: config.Entrypoint,
    command: config.Cmd,
    storage: builder.storage,
    container,
  }
}

/** Returns the options with which npm in a container reaches this machine's registry. */
async function mountNpmSettings(folder: string): Promise<string[]> {
  const { registry, cafile } = JSON.parse(await outputOf('npm', 'config', 'list', '--json'))
  const npmrc = join(folder, 'npmrc')
  writeFileSync(npmrc, `registry=${registry}\ncafile=${SYSTEM_CERTIFICATES}\n`)
  return [
    `--volume=${npmrc}:/usr/local/etc/npmrc:ro`,
    `--volume=${cafile ?? SYSTEM_CERTIFICATES}:${SYSTEM_CERTIFICATES}:ro`,
  ]
}
