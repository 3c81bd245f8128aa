import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'yaml'
import { root } from '../conventions/project.js'

type Environment = Record<string, string>

export interface Service {
  readonly entrypoint?: readonly string[]
  readonly command?: readonly string[]
  readonly healthcheck?: { readonly test: readonly string[] }
  readonly volumes: readonly string[]
  readonly ports?: readonly string[]
  readonly restart?: string
  readonly read_only: boolean
  readonly cap_drop: readonly string[]
  readonly environment: Environment
  readonly stop_grace_period: string
}

export const readDeployFile = (path: string) => readFileSync(join(root, 'deploy', path), 'utf8')

function assignments(text: string, prefix: string): Environment {
  return Object.fromEntries(
    [...text.matchAll(new RegExp(`^${prefix}(\\w+)=(.*)$`, 'gm'))].map((match) => match.slice(1)),
  )
}

export const services: Record<string, Service> = parse(readDeployFile('compose.yaml'), { merge: true }).services
export const unit = assignments(readDeployFile('systemd/holdfast.service'), '')
export const unitEnvironment = assignments(readDeployFile('systemd/holdfast.service'), 'Environment=')
export const imageEnvironment = assignments(readDeployFile('Dockerfile'), 'ENV ')
