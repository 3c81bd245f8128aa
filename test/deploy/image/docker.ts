// Stands in for `docker`, so that the guides' commands run without a container engine. It refuses what they do not use.
import { Command } from 'commander'
import { Compose } from './compose.js'

const services = new Compose(JSON.parse(process.env.COMPOSE_SETTINGS!))
const docker = new Command('docker').enablePositionalOptions()
const compose = docker.command('compose')

// The test has built the image already.
compose.command('build')
compose
  .command('up')
  .requiredOption('-d')
  .option('--build')
  .action(() => services.up())
compose
  .command('run <service> <command...>')
  .passThroughOptions()
  .requiredOption('--rm')
  .option('--no-deps')
  .option('-T')
  .option('-v <volume>', 'can be repeated', (volume: string, earlier: string[]) => [...earlier, volume], [])
  .option('--entrypoint <program>')
  .action((service: string, command: string[], { v, entrypoint }: { v: string[]; entrypoint?: string }) => {
    const overrides = { command, volumes: v, ...(entrypoint && { entrypoint: [entrypoint] }) }
    process.exitCode = services.run(service, overrides)
  })

await docker.parseAsync()
