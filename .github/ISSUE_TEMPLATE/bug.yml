name: Something does not work
description: An error, a crash, a hang or a wrong report. For a vulnerability, read SECURITY.md instead.
body:
  - type: textarea
    attributes:
      label: What happened, and what did you expect?
      description: Include the command and its output. With `FLOTILLA_LOG=debug` in front, the command says more.
    validations:
      required: true
  - type: input
    attributes:
      label: Version and system
      description: The output of `runner --version`, and your operating system.
    validations:
      required: true
  - type: textarea
    attributes:
      label: The run
      description: >
        `runner runs replay --events run.log` writes the last run to a file, which lets us replay it. Drag that file here.
        It contains your paths, the commands of the tests and their output, so do not attach it if these are confidential.
  - type: textarea
    attributes:
      label: Other machines
      description: If other machines take part, the output of `peerd status --verbose` and of `runner peers`.
      render: text
