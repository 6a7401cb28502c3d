name: Bug report
description: PhotonCloud does not do what its documentation says.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: |
        Report a vulnerability privately instead: choose **Security**, then **Report a vulnerability**.

        Issues are public. Remove passwords, tokens, keys and invitation links from everything that you paste.
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
      description: Say first if data was lost, or if an app is down.
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: Steps to reproduce
      description: The commands with their output, and the smallest compose file that shows the problem.
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: Version
      description: The output of `photoncloud-ctl --version`, and the commit if you have built it from a clone.
    validations:
      required: true
  - type: input
    id: machines
    attributes:
      label: Machines
      placeholder: 3 machines, Debian 13, amd64, Docker 26.1
    validations:
      required: true
  - type: textarea
    id: diagnosis
    attributes:
      label: Diagnosis
      description: The output of `photoncloud-ctl doctor` and `photoncloud-ctl problems`. For one service, add `photoncloud-ctl why SERVICE`.
      render: text
  - type: textarea
    id: logs
    attributes:
      label: Logs
      description: The lines from that time, of `journalctl -u photoncloud-agent -u photoncloud-controller`.
      render: text
