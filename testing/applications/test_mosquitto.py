"""The MQTT broker Mosquitto, with its clients."""

from case import ApplicationCase
from frontends import Frontend, tcp_frontends
from processes import Workspace


class Mosquitto(ApplicationCase):
    @classmethod
    def start(cls, workspace: Workspace) -> list[Frontend]:
        port = workspace.port()
        config = workspace.write("mosquitto.conf", f"listener {port} 127.0.0.1\nallow_anonymous true\n")
        workspace.start(f"mosquitto -c {config}").wait_for_output(" running")
        return tcp_frontends(workspace, port, alpn="mqtt")

    def test_a_subscriber_gets_messages_and_the_will_of_a_lost_client(self) -> None:
        def check(frontend: Frontend) -> str:
            topic = frontend.name
            options = f"-h localhost -p {frontend.port} -q 2 -t {topic}"
            if frontend.has_tls:
                options += " --cafile tls.crt --tls-alpn mqtt"

            # The retained message shows when a subscription is active.
            self.workspace.run(f"mosquitto_pub {options} --retain -m retained")
            subscriber = self.workspace.start(f"mosquitto_sub {options}")
            device = self.workspace.start(f"mosquitto_sub {options} --will-topic {topic} --will-payload lost")
            subscriber.wait_for_output("retained\n")
            device.wait_for_output("retained\n")

            self.workspace.run(f"mosquitto_pub {options} -m live")
            subscriber.wait_for_output("live\n")
            device.child.kill()
            subscriber.wait_for_output("lost\n")
            return subscriber.output()

        self.assert_everywhere(check, "retained\nlive\nlost\n")
