name: Feature request
description: You want to do something that PhotonCloud does not support.
labels: [enhancement]
body:
  - type: textarea
    id: goal
    attributes:
      label: What do you want to do?
      description: Describe your task and your machines. If `docs/limits.md` names the limit, quote it.
    validations:
      required: true
  - type: textarea
    id: workaround
    attributes:
      label: How do you do it today?
      description: A workaround, or another product that does it well.
  - type: textarea
    id: proposal
    attributes:
      label: Proposal
      description: The command or the lines of a compose file that you would like to write.
