<!-- An Artemis with settings that deployments often have: a redelivery delay, and paging from 10 MB. Tests add the acceptor. -->
<configuration xmlns="urn:activemq">
  <core xmlns="urn:activemq:core">
    <journal-type>NIO</journal-type>
    <max-disk-usage>-1</max-disk-usage>
    <jmx-management-enabled>false</jmx-management-enabled>
    <security-enabled>false</security-enabled>
    <acceptors>
    </acceptors>
    <address-settings>
      <address-setting match="#">
        <dead-letter-address>DLQ</dead-letter-address>
        <redelivery-delay>1000</redelivery-delay>
        <max-size-bytes>10M</max-size-bytes>
        <page-size-bytes>2M</page-size-bytes>
        <address-full-policy>PAGE</address-full-policy>
        <auto-delete-queues>false</auto-delete-queues>
        <auto-delete-addresses>false</auto-delete-addresses>
      </address-setting>
      <address-setting match="brief.#">
        <redelivery-delay>1</redelivery-delay>
      </address-setting>
    </address-settings>
    <addresses>
      <address name="DLQ"><anycast><queue name="DLQ"/></anycast></address>
    </addresses>
  </core>
</configuration>
